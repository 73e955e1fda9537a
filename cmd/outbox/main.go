// Command outbox relays tasks from an application's PostgreSQL. It is "reparto outbox" alone.
package main

import "reparto/internal/program/outbox"

func main() { outbox.Main() }
