package main

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// read adds the function that decodes a message: a frame from the decoder's buffers, a nested
// message from its bytes.
func (g *generator) read(m message) {
	var cases strings.Builder
	for _, f := range m.Fields {
		cases.WriteString(g.readField(m, f))
	}
	n, v := "_", "_"
	if strings.Contains(cases.String(), "| varint:") || strings.Contains(cases.String(), "| fixed64:") {
		n = "n"
	}
	if strings.Contains(cases.String(), "| bytes:") {
		v = "v"
	}
	if m.frame != nil {
		g.line("func (d *decoder) read%s(m *%s) {", nameOf(m.Message), g.qualified(m.GoIdent))
		g.reset(m)
		g.line("for d.more() {\ntag, %s, %s := d.field()", n, v)
	} else {
		g.line("func (d *decoder) read%s(m *%s, b []byte) {", nameOf(m.Message), g.qualified(m.GoIdent))
		g.line("for len(b) > 0 {\ntag, %s, %s, rest := next(b)\nb = rest", n, v)
	}
	g.line("switch tag {\n%sdefault:\nd.useLibrary = true\nreturn\n}\n}\n}\n", &cases)
}

// reset adds the code that clears a frame, and keeps the memory that the next one reuses.
func (g *generator) reset(m message) {
	var kept []string
	for _, f := range m.Fields {
		if m.isTasks(f) {
			g.line("var fresh slab[%s]", g.qualified(f.Message.GoIdent))
			if m.frame.reuse {
				g.line("previous := m.%[1]s[:cap(m.%[1]s)]", f.GoName)
			}
		}
		if m.frame.reuse && (m.isTasks(f) || shapeOf(f) == numberList) {
			kept = append(kept, fmt.Sprintf("%[1]s: m.%[1]s[:0]", f.GoName))
		}
	}
	g.line("*m = %s{%s}", g.qualified(m.GoIdent), strings.Join(kept, ", "))
}

// readField returns the case for a field. A field without a case is left to the library.
func (g *generator) readField(m message, f *protogen.Field) string {
	to, wireType := "m."+f.GoName, "bytes"
	var code string
	switch s := scalars[f.Desc.Kind()]; shapeOf(f) {
	case byLibrary:
		return ""
	case plainScalar:
		wireType, code = s.wireType, fmt.Sprintf("%s = %s", to, g.readScalar(f))
	case optionalScalar:
		wireType, code = s.wireType, fmt.Sprintf("%s = new(%s)", to, g.readScalar(f))
	case oneofScalar:
		wireType, code = s.wireType, fmt.Sprintf("m.%s = &%s{%s: %s}", f.Oneof.GoName, g.qualified(f.GoIdent), f.GoName, g.readScalar(f))
	case stringMap:
		code = fmt.Sprintf("d.entry(&%s, v)", to)
	case numberList:
		code = fmt.Sprintf("%[1]s = append%[2]s(d, %[1]s, v)", to, s.packed)
	case textList:
		code = fmt.Sprintf("%[1]s = append(%[1]s, %[2]s)", to, g.readScalar(f))
	case oneMessage:
		code = g.readMessage(m, f, to)
	case oneofFlatMessage:
		code = fmt.Sprintf("o, _ := m.%[1]s.(*%[2]s)\nm.%[1]s = orNew(&o)\n", f.Oneof.GoName, g.qualified(f.GoIdent)) +
			g.readMessage(m, f, "o."+f.GoName)
	case messageList:
		code = g.readElement(m, f) + fmt.Sprintf("\n%[1]s = append(%[1]s, e)", to)
	}
	if m.frame == nil && (shapeOf(f) == textList || shapeOf(f) == messageList) { // field counts those of a frame
		code = "if !d.countElement() {\nreturn\n}\n" + code
	}
	return fmt.Sprintf("case %d<<3 | %s:\n%s\n", f.Desc.Number(), wireType, code)
}

func (g *generator) readScalar(f *protogen.Field) string {
	switch {
	case f.Enum != nil:
		return g.qualified(f.Enum.GoIdent) + "(n)"
	case f.Desc.Kind() == protoreflect.StringKind && isInterned(f):
		return "d.interned(v)"
	case f.Desc.FullName() == "reparto.v1.AssignTask.key_seed":
		return "d.seed(v)"
	case f.Desc.FullName() == "reparto.v1.Relayed.data": // a stalled call must not keep the chunks of other calls
		return "d.ownPayload(v)"
	}
	return scalars[f.Desc.Kind()].read
}

// readMessage returns the code that merges v into the pointer to, which may be nil.
func (g *generator) readMessage(m message, f *protogen.Field, to string) string {
	switch {
	case f.Message.Desc.FullName() == errorMessage:
		return fmt.Sprintf("d.sharedError(&%s, v)", to)
	case m.hasCode(f):
		return fmt.Sprintf("d.read%s(orNew(&%s), v)", nameOf(f.Message), to)
	}
	return fmt.Sprintf("d.flat(orNew(&%s), v)", to)
}

// readElement returns the code that decodes v as e, the next element of a list.
func (g *generator) readElement(m message, f *protogen.Field) string {
	if !m.isTasks(f) {
		return fmt.Sprintf("var e *%s\n%s", g.qualified(f.Message.GoIdent), g.readMessage(m, f, "e"))
	}
	allocate := "fresh.next()"
	if m.frame.reuse {
		allocate = fmt.Sprintf("fresh.reuse(previous, len(m.%s))", f.GoName)
	}
	return fmt.Sprintf("e := %s\nd.setTaskSize(v)\nd.read%s(e, v)", allocate, nameOf(f.Message))
}
