package task

import (
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Limits that are part of the API. Limits that an operator may set are options of the
// dispatcher.
const (
	MaxFunctionLen   = 128
	MaxIDLen         = 128
	MaxKeyLen        = 128
	MaxMetadataItems = 64
	MaxMetadataBytes = 16 << 10
	MinTimeout       = time.Millisecond
	MaxMaxAttempts   = 100
	MaxWorkerFuncs   = 256
	MaxSlots         = 65536
	MaxBuild         = 1024
	// MaxFailureReason and MaxFailureMessage limit the texts of a failure, in bytes.
	// Longer texts are cut.
	MaxFailureReason  = 128
	MaxFailureMessage = 8 << 10
)

// DefaultMaxPayload is the default size limit of payloads and results, in bytes. A
// message with one of them and its envelope stays below 4 MiB, the default receive limit
// of gRPC libraries.
const DefaultMaxPayload = 3 << 20

// grpcMessageLimit is the size of the largest message that gRPC libraries receive by default, in bytes.
const grpcMessageLimit = 4 << 20

// MaxMethodMessage returns the size limit for the request and the response of a unary gRPC method, in bytes. It is
// gRPC's own default, unless an operator has set the limit of payloads above that, or below its default.
func MaxMethodMessage(maxPayload int) int {
	if maxPayload < DefaultMaxPayload {
		return maxPayload
	}
	return max(maxPayload, grpcMessageLimit)
}

// InvalidError is an invalid field of a request.
type InvalidError struct {
	// Field is the field's name in the API, e.g. "task_id".
	Field string
	// Problem describes the invalid value, and which values are allowed.
	Problem string
}

func (e *InvalidError) Error() string { return e.Field + ": " + e.Problem }

// CheckFunction returns an *InvalidError unless name is [A-Za-z0-9._/-]{1,128} and not
// reserved. Tasks can be submitted for such a function, and workers can offer it.
func CheckFunction(name string) error {
	err := CheckFunctionName(name)
	if err == nil && ReservedFunction(name) {
		err = &InvalidError{"function", fmt.Sprintf("%q begins with _; such names are reserved for the balancer, choose another", name)}
	}
	return err
}

// CheckFunctionName is like CheckFunction, but also accepts reserved names. Some stored
// tasks are older than the reservation; they can still be listed, paused and resumed by
// function.
func CheckFunctionName(name string) error {
	const punctuation = "._/-"
	err := checkName("function", name, MaxFunctionLen, punctuation)
	if err == nil || name == "" || len(name) > MaxFunctionLen {
		return err
	}
	valid := strings.Map(func(c rune) rune {
		if c < utf8.RuneSelf && alphanumeric[c] || strings.ContainsRune(punctuation, c) {
			return c
		}
		return '.'
	}, strings.TrimLeft(name, "_"))
	const longest = 3 * MaxFunctionLen // a longer problem quotes binary data, for which no suggestion helps
	if invalid, ok := errors.AsType[*InvalidError](err); ok && len(invalid.Problem) <= longest {
		invalid.Problem += fmt.Sprintf(", as in %q", valid)
	}
	return err
}

// ReservedFunction reports whether name is reserved for the balancer. Its metrics use
// such a name for several functions counted together.
func ReservedFunction(name string) bool { return strings.HasPrefix(name, "_") }

// CheckID returns an *InvalidError unless id is [A-Za-z0-9._:@-]{1,128}.
func CheckID(id string) error { return checkName("task_id", id, MaxIDLen, "._:-@") }

// CheckNewID is CheckID for an ID that a client gives to a new task. It rejects the forms of the
// IDs of schedules, callbacks and children, so that no client can take one that the balancer will make.
func CheckNewID(id string) error {
	err := CheckID(id)
	_, stamp, marked := strings.Cut(id, "@")
	if err != nil || !marked {
		return err
	}
	if IsCallbackID(id) {
		return &InvalidError{"task_id", fmt.Sprintf("%q has %s, which marks callbacks; replace the @ by another character, such as :", id, callbackMark)}
	}
	if IsChildID(id) {
		return &InvalidError{"task_id", fmt.Sprintf("%q is the id of a child; append something, such as .1", id)}
	}
	if _, err := time.Parse(time.RFC3339, stamp); err == nil {
		return &InvalidError{"task_id", fmt.Sprintf("%q has the form NAME@TIME, which is for the tasks of schedules; append something, such as .1", id)}
	}
	return nil
}

// CheckAdapterID returns an *InvalidError for field unless id is [A-Za-z0-9._:-]{1,128}.
func CheckAdapterID(field, id string) error { return checkName(field, id, MaxIDLen, "._:-") }

// CheckWorkerID returns an *InvalidError unless id is [A-Za-z0-9._:@-]{1,128}.
func CheckWorkerID(id string) error { return checkName("worker_id", id, MaxIDLen, "._:@-") }

// CheckKey returns an *InvalidError unless key is UTF-8 of at most 128 bytes, without
// control characters.
func CheckKey(key string) error {
	if err := CheckText("key", key, MaxKeyLen); err != nil {
		return err
	}
	if i := strings.IndexFunc(key, unicode.IsControl); i >= 0 {
		return &InvalidError{"key", fmt.Sprintf("%q has a control character at position %d; remove it", key, i)}
	}
	return nil
}

func checkName(field, s string, limit int, punctuation string) error {
	if s == "" {
		return &InvalidError{field, "is empty; give 1 to " + fmt.Sprint(limit) + " characters"}
	}
	if len(s) > limit {
		return &InvalidError{field, fmt.Sprintf("is %d characters long (%q…); at most %d are allowed", len(s), s[:32], limit)}
	}
	for i := range len(s) {
		if !alphanumeric[s[i]] && strings.IndexByte(punctuation, s[i]) < 0 {
			_, size := utf8.DecodeRuneInString(s[i:])
			return &InvalidError{field, fmt.Sprintf("%q has %q at position %d; allowed are ASCII letters, digits and %s", s, s[i:i+size], i, punctuation)}
		}
	}
	return nil
}

// alphanumeric is true for ASCII letters and digits. Comparisons would be slower: the processor
// can't predict them in a random ID.
var alphanumeric = func() (is [256]bool) {
	for c := range is {
		is[c] = 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
	}
	return is
}()

// reservedMetadata begins the keys that only the balancer sets, so that a gRPC service can
// trust them.
const reservedMetadata = "rpc:reparto-"

// CheckMetadata returns an *InvalidError for field unless m has at most 64 entries and 16
// KiB in total, its keys are neither empty nor reserved, and all text is UTF-8.
func CheckMetadata(field string, m map[string]string) error {
	if len(m) > MaxMetadataItems {
		return &InvalidError{field, fmt.Sprintf("has %d entries; at most %d are allowed", len(m), MaxMetadataItems)}
	}
	size := 0
	for k, v := range m {
		if k == "" {
			return &InvalidError{field, "has an entry with an empty key"}
		}
		if !utf8.ValidString(k) || !utf8.ValidString(v) {
			return &InvalidError{field, fmt.Sprintf("the entry %.64q is not UTF-8", k)}
		}
		if k == WithheldKey {
			return &InvalidError{field, fmt.Sprintf("the key %q stands for an authorization that is not shown; "+
				"give %s in its place, or remove it", k, AuthorizationKey)}
		}
		if n := len(reservedMetadata); len(k) >= n && strings.EqualFold(k[:n], reservedMetadata) {
			return &InvalidError{field, fmt.Sprintf("the key %.64q is reserved for the balancer; choose another", k)}
		}
		size += len(k) + len(v)
	}
	if size > MaxMetadataBytes {
		return &InvalidError{field, fmt.Sprintf("has %d bytes; at most %d are allowed", size, MaxMetadataBytes)}
	}
	return nil
}

// CheckText returns an *InvalidError for field unless s is valid UTF-8 of at most limit
// bytes.
func CheckText(field, s string, limit int) error {
	if len(s) > limit {
		return &InvalidError{field, fmt.Sprintf("has %d bytes; at most %d are allowed", len(s), limit)}
	}
	if !utf8.ValidString(s) {
		return &InvalidError{field, "is not UTF-8"}
	}
	return nil
}
