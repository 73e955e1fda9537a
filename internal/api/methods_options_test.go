package api

import (
	"strings"
	"testing"

	"google.golang.org/grpc/metadata"
)

func TestOptionsOf_EmptyValue_IsRefusedOnlyForTheID(t *testing.T) {
	_, err := optionsOf(metadata.Pairs("reparto-task-id", ""))
	if err == nil || !strings.Contains(err.Error(), "reparto-task-id is empty") {
		t.Errorf("an empty ID: %v", err)
	}
	if _, err := optionsOf(metadata.Pairs("reparto-key", "", "reparto-priority", "")); err != nil {
		t.Error(err)
	}
}
