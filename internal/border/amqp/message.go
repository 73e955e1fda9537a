package amqp

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"unicode/utf8"

	amqp "github.com/rabbitmq/amqp091-go"

	"reparto/client"
)

// taskOf converts a message to a task. The reply's address is not part of the task, so that
// a client may send a message again with another one.
func taskOf(d *amqp.Delivery, function string) client.DurableTask {
	t := client.DurableTask{Function: function, Payload: d.Body, ID: taskID(d.MessageId), Metadata: map[string]string{}}
	for key, value := range d.Headers {
		if text, ok := value.(string); ok && isMetadata(key, text) {
			t.Metadata[key] = text
		}
	}
	if d.ContentType != "" && utf8.ValidString(d.ContentType) {
		t.Metadata["content-type"] = d.ContentType
	}
	return t
}

// isMetadata reports whether a header is passed on to the worker. RabbitMQ's own headers differ
// when a message is delivered again, and the balancer would refuse the task for the others.
func isMetadata(key, value string) bool {
	return key != "" && !strings.HasPrefix(key, "x-") && !strings.HasPrefix(strings.ToLower(key), "rpc:reparto-") &&
		utf8.ValidString(key) && utf8.ValidString(value)
}

// taskID returns the ID of a message's task: the message's own, or a digest of it if it is
// no valid ID. A message without one gets a new ID from the SDK. A digest of the content
// would not do, because two equal messages are two orders.
func taskID(message string) string {
	const punctuation = "._:-"
	invalid := func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z') && !strings.ContainsRune(punctuation, r)
	}
	if len(message) <= 128 && !strings.ContainsFunc(message, invalid) {
		return message
	}
	sum := sha256.Sum256([]byte(message))
	return "amqp-" + hex.EncodeToString(sum[:])
}

// secondID returns the ID of a message's task if a task of another function has its taskID.
func secondID(message, function string) string {
	sum := sha256.Sum256([]byte(function + " " + message))
	return "amqp2-" + hex.EncodeToString(sum[:])
}
