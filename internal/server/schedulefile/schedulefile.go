// Package schedulefile reads the YAML file of balancer --schedules. Its keys are the fields of
// reparto.v1.Schedule, so the file can express whatever the API can:
//
//	schedules:
//	  nightly:
//	    cron: 30 2 * * *
//	    task: {function: report, payload: today}
package schedulefile

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/host/yamlfile"
	"reparto/internal/text/parse"
	"reparto/internal/wire/convert"
)

// Parse returns the schedules of a file. It checks keys and types; api.CheckScheduleFile checks
// the values. An empty file is an error, because it may be about to be written. Errors begin with path.
func Parse(path string, text []byte) (all []*pb.Schedule, err error) {
	top, err := yamlfile.Parse(path, text)
	if errors.Is(err, yamlfile.ErrEmpty) {
		return nil, fmt.Errorf("%w; write schedules: {} for none", err)
	} else if err != nil {
		return nil, err
	}
	fields, err := top.Fields("schedules")
	if err != nil || len(fields) == 0 {
		return nil, err
	}
	entries, err := fields["schedules"].Pairs()
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		s := &pb.Schedule{ScheduleId: entry.Key.Value}
		if err := readSchedule(s, entry.Value); err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// notInFile are the fields that the balancer sets, and those that a schedule's task can't have.
var notInFile = strings.Fields(`schedule_id next_times last_runs version from_file waiting_runs failures paused_by_failures problem
	content_withheld task_id fresh_id run_at delay expire_time payload_ref age`)

// readSchedule reads an entry. from_start is its only key that is no field.
func readSchedule(s *pb.Schedule, entry yamlfile.Node) error {
	fromStart := false
	if err := readMessage(s.ProtoReflect(), entry, map[string]*bool{"from_start": &fromStart}); err != nil || !fromStart {
		return err
	}
	if err := convert.FromStart(s); err != nil {
		return entry.Wrap(fmt.Errorf("from_start: %w", err))
	}
	return nil
}

// readMessage reads the fields of m, and further keys into options.
func readMessage(m protoreflect.Message, n yamlfile.Node, options map[string]*bool) error {
	fields := m.Descriptor().Fields()
	var known []string
	for i := range fields.Len() {
		if name := string(fields.Get(i).Name()); !slices.Contains(notInFile, name) {
			known = append(known, name)
		}
	}
	known = slices.AppendSeq(known, maps.Keys(options))
	given, err := n.Fields(known...)
	if err != nil {
		return err
	}
	for _, name := range known {
		value, isGiven := given[name]
		if !isGiven {
			continue
		}
		if option := options[name]; option != nil {
			*option, err = value.Bool()
		} else {
			err = readField(m, fields.ByName(protoreflect.Name(name)), value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func readField(m protoreflect.Message, f protoreflect.FieldDescriptor, n yamlfile.Node) error {
	switch {
	case f.IsMap():
		return readMap(f, n, m.Mutable(f).Map())
	case f.IsList():
		return readList(f, n, m.Mutable(f).List())
	case f.Message() != nil && f.Message().FullName().Parent() != "google.protobuf":
		return readMessage(m.Mutable(f).Message(), n, nil)
	}
	return readValue(f, n, func(v protoreflect.Value) { m.Set(f, v) })
}

func readMap(f protoreflect.FieldDescriptor, n yamlfile.Node, to protoreflect.Map) error {
	pairs, err := n.Pairs()
	if err != nil {
		return err
	}
	for _, p := range pairs {
		key := protoreflect.ValueOf(p.Key.Value).MapKey()
		if err := readValue(f.MapValue(), p.Value, func(v protoreflect.Value) { to.Set(key, v) }); err != nil {
			return err
		}
	}
	return nil
}

// readList reads a list, or a single value.
func readList(f protoreflect.FieldDescriptor, n yamlfile.Node, to protoreflect.List) error {
	if !n.IsList() {
		return readValue(f, n, to.Append)
	}
	items, _ := n.List() // n is a list
	for _, item := range items {
		if err := readValue(f, item, to.Append); err != nil {
			return err
		}
	}
	return nil
}

func readValue(f protoreflect.FieldDescriptor, n yamlfile.Node, set func(protoreflect.Value)) error {
	text, err := n.Scalar()
	if err != nil {
		return err
	}
	v, want, ok := parseValue(f, text)
	if !ok {
		return n.Errorf("is %.40q; give %s", text, want)
	}
	set(protoreflect.ValueOf(v))
	return nil
}

// parseValue returns the value of a field, and a description of the valid ones.
func parseValue(f protoreflect.FieldDescriptor, text string) (v any, want string, ok bool) {
	switch kind := f.Kind(); {
	case kind == protoreflect.StringKind:
		return text, "", true
	case kind == protoreflect.BytesKind:
		return []byte(text), "", true
	case kind == protoreflect.BoolKind:
		b, err := parse.Bool(text)
		return b, "true or false", err == nil
	case kind == protoreflect.Int32Kind:
		n, err := parse.Int(text, 32)
		return int32(n), "a whole number", err == nil
	case kind == protoreflect.Int64Kind:
		n, err := parse.Int(text, 64)
		return n, "a whole number", err == nil
	case kind == protoreflect.DoubleKind:
		n, err := parse.Float(text)
		return n, "a number", err == nil
	case kind == protoreflect.EnumKind:
		return parseEnum(f.Enum().Values(), text)
	case kind == protoreflect.MessageKind && f.Message().Name() == "Duration":
		d, err := parse.Duration(text)
		return durationpb.New(d).ProtoReflect(), "a duration such as 90s, 1h30m or 7d", err == nil
	case kind == protoreflect.MessageKind && f.Message().Name() == "Timestamp":
		t, err := parse.Time(text)
		return timestamppb.New(t).ProtoReflect(), "a time with its zone, such as 2027-01-31T18:00:00Z, or a date", err == nil
	}
	return nil, "it by the API", false
}

// parseEnum accepts the names of values without their prefix, such as queue-one or QUEUE_ONE.
func parseEnum(values protoreflect.EnumValueDescriptors, text string) (v any, want string, ok bool) {
	plain := func(s protoreflect.Name) string { return strings.ReplaceAll(strings.ToLower(string(s)), "_", "-") }
	prefix := strings.TrimSuffix(plain(values.Get(0).Name()), "unspecified")
	var names []string
	for i := 1; i < values.Len(); i++ {
		names = append(names, strings.TrimPrefix(plain(values.Get(i).Name()), prefix))
	}
	i := slices.Index(names, plain(protoreflect.Name(text)))
	return values.Get(i + 1).Number(), "one of " + strings.Join(names, ", "), i >= 0
}
