// Package memory fills a real balancer with each kind of thing that a user can create, and compares its
// heap with --memory and with its account. It has only tests.
package memory
