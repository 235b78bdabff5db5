---
object_type: namespace
version: 1.0
object:
  attributes:
    name: EmsEvent
