package swiss

import (
	"maps"
	"testing"
)

func TestMap_Changes_ShowInEachMethod(t *testing.T) {
	var m Map[string, int]
	m.Init(1)
	for i, key := range []string{"a", "b", "c", "a"} {
		m.Put(key, i)
	}
	m.Delete("b")

	if got := maps.Collect(m.All); !maps.Equal(got, map[string]int{"a": 3, "c": 2}) || m.Len() != 2 {
		t.Errorf("the map has %d entries: %v", m.Len(), got)
	}
	if value, found := m.Get("a"); value != 3 || !found {
		t.Errorf("a has %d, %t", value, found)
	}
	if _, found := m.Get("b"); found {
		t.Error("b is still there")
	}
	for range m.All {
		break // a further yield would panic
	}
	m.Close()
	if m.Len() != 0 {
		t.Errorf("%d entries are left after Close", m.Len())
	}
}
