"""A balancer in memory, behind the methods of the real client.

`tasks` has the states of tasks, `attempts` runs their handlers, `calls` and `schedules` answer
requests, `transport` joins these, and `clients` is what users see. `replay` checks handlers.
"""
