//go:build !unix

package conformance

func (x *scene) freeze(bool) { x.check(false, "only Unix can suspend a process") }
