package console

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/text/parse"
	"reparto/internal/text/timespan"
	"reparto/internal/wire/jsonstring"
)

// taskForm has the fields of the form for a new task. formOf and task convert in the two directions, and lose nothing.
type taskForm struct {
	Function, Payload, Limit, Key, Priority, Metadata string
	// Encoding is that of the payload: inBase64, or else it is text.
	Encoding string
	// Options has the fields of EnqueueTask that are not among ownFields, as JSON.
	Options string
	// Mark is the task.PayloadMark of the original. It does not match an edited payload.
	Mark string
}

const inBase64 = "base64"

// ownFields are the fields of EnqueueTask that the form has an input for.
var ownFields = []protoreflect.Name{"function", "payload", "text", "time_to_live", "key", "priority", "metadata"}

func readTaskForm(sent url.Values) *taskForm {
	return &taskForm{
		Function: sent.Get("function"), Payload: sent.Get("payload"), Encoding: sent.Get("encoding"),
		Limit: sent.Get("limit"), Key: sent.Get("key"), Priority: sent.Get("priority"),
		Metadata: sent.Get("metadata"), Options: sent.Get("options"), Mark: sent.Get("mark"),
	}
}

// formOf returns the form that enqueues a task.
func formOf(t *pb.EnqueueTask) (f taskForm, err error) {
	f = taskForm{
		Function: t.GetFunction(), Payload: string(t.GetPayload()), Key: toField(t.GetKey()),
		Mark: t.GetMetadata()[task.PayloadMark],
	}
	if !fitsTextArea(t.GetPayload()) {
		f.Payload, f.Encoding = base64.StdEncoding.EncodeToString(t.GetPayload()), inBase64
	}
	if t.GetTimeToLive() != nil {
		f.Limit = timespan.Exact(t.GetTimeToLive().AsDuration())
	}
	if t.GetPriority() != 0 {
		f.Priority = strconv.Itoa(int(t.GetPriority()))
	}
	for _, key := range slices.Sorted(maps.Keys(t.GetMetadata())) {
		if key != task.PayloadMark {
			f.Metadata += metadataPair(key, t.GetMetadata()[key]) + "\n"
		}
	}
	f.Options, err = otherOptions(t)
	return f, err
}

// fitsTextArea reports whether a payload comes back unchanged from a text area, and within maxPayloadForm. Browsers
// replace NUL, and send each kind of line break as CR LF.
func fitsTextArea(payload []byte) bool {
	sent := len(payload) + bytes.Count(payload, []byte("\n"))
	return utf8.Valid(payload) && !bytes.ContainsAny(payload, "\r\x00") && sent <= maxEditable
}

func otherOptions(t *pb.EnqueueTask) (string, error) {
	others := proto.CloneOf(t).ProtoReflect()
	for _, name := range ownFields {
		others.Clear(others.Descriptor().Fields().ByName(name))
	}
	encoded, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(others.Interface())
	if err != nil {
		return "", err
	}
	var lines bytes.Buffer
	err = json.Indent(&lines, encoded, "", "  ") // the spaces of protojson differ between builds
	return lines.String(), err
}

// task returns the task of the form. The error is a *fieldError. The balancer checks the ranges of the values.
func (f *taskForm) task() (t *pb.EnqueueTask, err error) {
	if t, err = f.options(); err != nil {
		return nil, err
	}
	t.Function, t.Key = strings.TrimSpace(f.Function), fromField(f.Key)
	if t.Payload, err = f.payload(); err != nil {
		return nil, err
	}
	if t.TimeToLive, err = f.timeToLive(); err != nil {
		return nil, err
	}
	priority, err := parse.Int(cmp.Or(strings.TrimSpace(f.Priority), "0"), 32)
	if err != nil {
		return nil, &fieldError{"priority", fmt.Sprintf("%q is no whole number", short(f.Priority, 50))}
	}
	t.Priority = int32(priority)
	if t.Metadata, err = parseMetadata(f.Metadata); err != nil {
		return nil, atField("metadata", err)
	}
	if f.Mark != "" && f.Mark == jsonstring.Mark(t.GetPayload()) {
		t.Metadata = jsonstring.Marked(t.GetMetadata(), t.GetPayload())
	}
	return t, nil
}

func (f *taskForm) options() (*pb.EnqueueTask, error) {
	t := &pb.EnqueueTask{}
	if err := protojson.Unmarshal([]byte(cmp.Or(strings.TrimSpace(f.Options), "{}")), t); err != nil {
		return nil, &fieldError{"options", short(err.Error(), 200)}
	}
	given := t.ProtoReflect()
	for _, name := range ownFields {
		if given.Has(given.Descriptor().Fields().ByName(name)) {
			return nil, &fieldError{"options", fmt.Sprintf("%s has a field of its own; give it there", name)}
		}
	}
	return t, nil
}

func (f *taskForm) payload() ([]byte, error) {
	if f.Encoding != inBase64 {
		return []byte(strings.ReplaceAll(f.Payload, "\r\n", "\n")), nil
	}
	payload, err := base64.StdEncoding.DecodeString(strings.TrimSpace(f.Payload)) // it skips line breaks
	return payload, atField("payload", err)
}

// timeToLive returns nil for an empty field, which leaves it to the balancer.
func (f *taskForm) timeToLive() (*durationpb.Duration, error) {
	text := strings.TrimSpace(f.Limit)
	if text == "" {
		return nil, nil
	}
	if _, err := parse.Int(text, 64); err == nil {
		text += "s"
	}
	limit, err := parse.Duration(text)
	if err != nil || limit <= 0 {
		return nil, &fieldError{"limit", "the time limit must be a number of seconds from 1, or a duration such as 5m"}
	}
	return durationpb.New(limit), nil
}
