// Package arch checks the structure of the project: which room may import which.
// docs/internals/architecture.md describes the rooms.
package arch
