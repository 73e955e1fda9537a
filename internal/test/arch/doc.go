// Package arch checks the structure of the project: which room may import which, and how large a
// package or a struct may be. docs/internals/architecture.md describes the rooms.
package arch
