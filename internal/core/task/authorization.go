package task

import (
	"errors"
	"maps"
	"strings"
)

// The authorization of a gRPC call is its caller's secret for the service. No reader of a task gets it. The store has
// it only while the call may run; afterwards, the task's Fingerprint is the hash by which a repeat is judged.

const (
	// AuthorizationKey is the key of the first value in a task's metadata. Further values add #2, #3 and so on.
	AuthorizationKey = "rpc:authorization"
	// WithheldKey stands in metadata from which an authorization was removed. It is reserved, so a client can neither
	// forge it nor send a copy of the task that silently lacks the authorization. It is stored: never change it.
	WithheldKey = reservedMetadata + "credentials"
)

// ErrAuthorizationErased refuses the manual retry of a task for which CallsWithAuthorization is true.
var ErrAuthorizationErased = errors.New("a gRPC call that came with an authorization can't be retried, " +
	"since that ends with its outcome: let its caller call again, with a new reparto-task-id if the call has failed")

// IsAuthorizationKey reports whether a key of metadata has a value of the authorization.
func IsAuthorizationKey(key string) bool {
	name, _, _ := strings.Cut(key, "#")
	return name == AuthorizationKey
}

// HasAuthorization reports whether metadata has an authorization that a service would get.
func HasAuthorization(metadata map[string]string) bool {
	_, has := metadata[AuthorizationKey]
	return has
}

// WithoutAuthorization returns a copy of metadata with WithheldKey in place of its authorization. If there is no
// authorization, it returns metadata itself.
func WithoutAuthorization(metadata map[string]string) map[string]string {
	if !HasAuthorization(metadata) {
		return metadata
	}
	rest := maps.Clone(metadata)
	maps.DeleteFunc(rest, func(key, _ string) bool { return IsAuthorizationKey(key) })
	rest[WithheldKey] = "withheld"
	return rest
}

// IsStoredCall reports whether the balancer has stored the task for a waiting caller of a gRPC method. A task that a
// client has enqueued for a method is no call: that client has asked to store its metadata, and may retry it.
func (t *Task) IsStoredCall() bool {
	d := t.Durable
	return d != nil && (d.Submitted || d.OutlivesCaller) && strings.HasPrefix(t.Function, "/")
}

// CallsWithAuthorization reports whether the task is a stored call that came with an authorization, whether or not that
// has been erased. It needs the Metadata, which a listing lacks.
func (t *Task) CallsWithAuthorization() bool {
	if !t.IsStoredCall() {
		return false
	}
	_, isErased := t.Metadata[WithheldKey]
	return isErased || HasAuthorization(t.Metadata)
}

// EraseAuthorization removes the authorization of a stored call that has finished. Other records stay as they are.
func (r *Record) EraseAuthorization() {
	if r.IsStoredCall() && r.State.Terminal() {
		r.Metadata = WithoutAuthorization(r.Metadata)
	}
}

// RestoreAuthorization reverses EraseAuthorization with the metadata of a repeat of the call.
func (r *Record) RestoreAuthorization(repeat map[string]string) {
	r.Metadata = maps.Clone(r.Metadata)
	delete(r.Metadata, WithheldKey)
	for key, value := range repeat {
		if IsAuthorizationKey(key) {
			r.Metadata[key] = value
		}
	}
}
