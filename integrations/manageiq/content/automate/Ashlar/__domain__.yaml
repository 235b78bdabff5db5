---
object_type: domain
version: 1.0
object:
  attributes:
    name: Ashlar
    description: Events of Ashlar pools
    source: system
    enabled: true
