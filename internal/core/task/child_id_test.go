package task

import (
	"strings"
	"testing"
	"time"
)

func TestChildID_AnyParent_IsInTheRangeOfOnlyThatParent(t *testing.T) {
	at := time.Unix(5, 6)
	for _, parent := range []string{"p", strings.Repeat("p", MaxIDLen), "s@2026-01-01T00:00:00Z", CallbackID("p", "1"), "@"} {
		child := ChildID(parent, at, "a")
		if CheckID(child) != nil || CheckNewID(child) == nil || !IsChildID(child) || IsCallbackID(child) || IsChildID(CallbackID(child, "1")) {
			t.Errorf("%s is invalid, or taken for another kind of ID", child)
		}
		if prefix := ChildPrefix(parent); !strings.HasPrefix(child, prefix) || strings.HasPrefix(ChildID(child, at, "a"), prefix) {
			t.Errorf("%s does not tell %s from its child", prefix, child)
		}
		if child == ChildID(parent, at, "b") || child == ChildID(parent, at.Add(1), "a") {
			t.Errorf("%s is also the ID for another name or a later parent", child)
		}
	}
	for _, own := range []string{"ann@child-care.example", ChildID("p", at, "a") + ".1"} {
		if err := CheckNewID(own); err != nil {
			t.Error(err)
		}
	}
}
