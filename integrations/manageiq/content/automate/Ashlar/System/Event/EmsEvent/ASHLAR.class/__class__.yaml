---
object_type: class
version: 1.0
object:
  attributes:
    name: ASHLAR
    description: Add an instance with an event's name to act on that event.
  schema:
  - field:
      aetype: relationship
      name: rel1
      datatype: string
      priority: 1
      substitute: true
      message: create
