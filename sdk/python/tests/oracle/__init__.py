"""Generates handlers, interrupts them, and judges whether they keep their decisions.

`programs` makes and interprets the handlers, `world` plays the balancer and the judge, with its
`signals`, and `clock` lets both run in virtual time.
"""
