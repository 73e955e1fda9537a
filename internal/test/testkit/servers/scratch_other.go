//go:build !linux

package servers

func freeBytes(string) uint64 { return 0 }
