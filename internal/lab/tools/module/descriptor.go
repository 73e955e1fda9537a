package main

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

// rawDescriptor matches the constant in which protoc-gen-go embeds a file's descriptor. Its group
// is the string literals, one on each line.
var rawDescriptor = regexp.MustCompile(`(?m)^const \w+_rawDesc = "" \+\n((?:\t".*\n)+)`)

// goSource is text for a Go file, which may embed a descriptor. The descriptor has the length of
// its go_package, so it must be encoded again. Generating it would take minutes, to build buf.
func (r *renamer) goSource(source []byte) ([]byte, error) {
	at := rawDescriptor.FindSubmatchIndex(source)
	if at == nil {
		return r.text(source), nil
	}
	file, err := parseDescriptor(source[at[2]:at[3]])
	if err != nil {
		return nil, fmt.Errorf("read the embedded descriptor: %w", err)
	}
	if old := file.GetOptions().GetGoPackage(); old != "" {
		file.Options.GoPackage = proto.String(string(r.text([]byte(old))))
	}
	literals, err := printDescriptor(file)
	return slices.Concat(r.text(source[:at[2]]), literals, r.text(source[at[3]:])), err
}

func parseDescriptor(literals []byte) (*descriptorpb.FileDescriptorProto, error) {
	var raw []byte
	for line := range bytes.Lines(literals) {
		part, err := strconv.Unquote(string(bytes.Trim(line, "\t\n +")))
		if err != nil {
			return nil, err
		}
		raw = append(raw, part...)
	}
	file := &descriptorpb.FileDescriptorProto{}
	return file, proto.Unmarshal(raw, file)
}

// printDescriptor returns the literals as protoc-gen-go writes them, so that make generate
// changes nothing afterwards.
func printDescriptor(file *descriptorpb.FileDescriptorProto) ([]byte, error) {
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	var lines [][]byte
	for part := range bytes.SplitAfterSeq(raw, []byte("\n")) {
		lines = append(lines, fmt.Appendf(nil, "\t%q", part))
	}
	return append(bytes.Join(lines, []byte(" +\n")), '\n'), err
}
