---
object_type: instance
version: 1.0
object:
  attributes:
    name: ".missing"
    description: Does nothing, because the event catcher has already queued a refresh.
  fields: []
