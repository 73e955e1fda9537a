//go:build !linux && !darwin

package listen

func limitUnsent(uintptr, int) {}
