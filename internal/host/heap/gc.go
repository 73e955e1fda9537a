package heap

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// TuneGC makes garbage collection rarer while the heap is small. It does nothing if the
// user has set GOGC or GOMEMLIMIT. It may be called more than once.
//
// Moving small tasks creates much garbage and keeps little memory in use. In
// measurements, GOGC=400 gave 50 % more unary calls a second and a sixth more on
// streams, for about 13 MB. But GOGC=400 also lets a heap of 2 GiB grow to 10. A memory
// limit would prevent that, but near the limit Go collects continuously, at up to half
// of all CPU. So the percentage is adjusted to the memory in use after each collection,
// and is never below 50. This avoids continuous collection, and a million waiting tasks
// stay under 1 GiB.
//
//	in use          garbage before the next collection
//	up to 64 MiB    400 %
//	to 512 MiB      256 MiB
//	beyond          50 %
//
// This costs at most 192 MiB more memory than Go's default.
func TuneGC() {
	if gcConfigured() {
		return
	}
	tuneOnce.Do(func() {
		debug.SetGCPercent(maxGCPercent)
		afterEachGC(&gcTuner{})
	})
}

var tuneOnce sync.Once

// gcConfigured reports whether the user has configured garbage collection.
func gcConfigured() bool { return os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" }

const (
	maxGCPercent = 400
	minGCPercent = 50
	garbageRoom  = 256 << 20 // bytes
)

// gcPercent returns the GOGC percentage for this amount of memory in use, in bytes.
func gcPercent(inUse uint64) int {
	if inUse == 0 {
		return maxGCPercent
	}
	return int(min(max(garbageRoom*100/inUse, minGCPercent), maxGCPercent))
}

// gcTuner is an object without references: its finalizer runs after each collection,
// adjusts the percentage and sets the finalizer again. It contains a pointer, because
// Go groups tiny objects without pointers, which could then keep it alive.
type gcTuner struct{ _ *byte }

func afterEachGC(t *gcTuner) {
	runtime.SetFinalizer(t, func(t *gcTuner) {
		adjustGC()
		afterEachGC(t)
	})
}

func adjustGC() {
	now, inUse, ok := readGC()
	// SetGCPercent stops the world, so small differences are ignored.
	if next := gcPercent(inUse); ok && (next > now+10 || next < now-10) {
		debug.SetGCPercent(next)
	}
}

// readGC returns the percentage, and the bytes that were in use at the last collection. ok is
// false if this version of Go lacks a metric.
func readGC() (percent int, inUse uint64, ok bool) {
	s := []metrics.Sample{{Name: "/gc/gogc:percent"}, {Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	metrics.Read(s)
	for i := range s {
		if s[i].Value.Kind() != metrics.KindUint64 {
			return 0, 0, false
		}
	}
	return int(s[0].Value.Uint64()), s[1].Value.Uint64() + s[2].Value.Uint64(), true
}
