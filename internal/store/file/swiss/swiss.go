// Package swiss replaces the module github.com/cockroachdb/swiss, which reads the internals of Go's runtime and
// therefore refuses each new version of Go. It has only what Pebble's block cache calls, on top of the built-in map.
// With it, BenchmarkGet and BenchmarkDiskUse of the file store take as much processor time as with the original.
package swiss

// Map is a hash table. Call Init before any other method.
type Map[K comparable, V any] struct{ entries map[K]V }

// Init empties the map. It ignores the options.
func (m *Map[K, V]) Init(capacity int, _ ...Option[K, V]) { m.entries = make(map[K]V, capacity) }

// Close releases the entries.
func (m *Map[K, V]) Close() { m.entries = nil }

// Put sets the value of a key.
func (m *Map[K, V]) Put(key K, value V) { m.entries[key] = value }

// Get returns the value of a key.
func (m *Map[K, V]) Get(key K) (value V, ok bool) {
	value, ok = m.entries[key]
	return value, ok
}

// Delete removes a key.
func (m *Map[K, V]) Delete(key K) { delete(m.entries, key) }

// Len returns the number of entries.
func (m *Map[K, V]) Len() int { return len(m.entries) }

// All yields the entries in no particular order.
func (m *Map[K, V]) All(yield func(K, V) bool) {
	for key, value := range m.entries {
		if !yield(key, value) {
			return
		}
	}
}

// Group is named by Pebble's allocator, which is never called.
type Group[K comparable, V any] struct{}

// Option has no effect.
type Option[K comparable, V any] struct{}

// WithHash has no effect.
func WithHash[K comparable, V any](func(*K, uintptr) uintptr) Option[K, V] { return Option[K, V]{} }

// WithMaxBucketCapacity has no effect.
func WithMaxBucketCapacity[K comparable, V any](uint32) Option[K, V] { return Option[K, V]{} }

// WithAllocator has no effect.
func WithAllocator[K comparable, V any](any) Option[K, V] { return Option[K, V]{} }
