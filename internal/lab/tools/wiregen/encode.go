package main

import (
	"fmt"

	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// hint adds the function that returns the approximate size of a message. It also finds the
// fields that are left to the library.
func (g *generator) hint(m message) {
	fixed := 0
	for _, f := range m.Fields {
		if shapeOf(f) == plainScalar {
			fixed += scalars[f.Desc.Kind()].hint
		}
	}
	g.line("func (w *writer) hintOf%s(m *%s) int {", nameOf(m.Message), g.qualified(m.GoIdent))
	if m.frame != nil {
		g.line("n := baseHint")
	} else {
		g.line("n := %d", fixed)
	}
	for _, f := range m.Fields {
		g.hintField(m, f)
	}
	g.line("return n\n}\n")
}

func (g *generator) hintField(m message, f *protogen.Field) {
	value := "m." + f.GoName
	isText := scalars[f.Desc.Kind()].wireType == "bytes"
	switch shapeOf(f) {
	case byLibrary:
		g.line("if %s {\nw.useLibrary = true\n}", g.isSet(f))
	case plainScalar:
		if isText {
			g.line("n += len(%s)", value)
		}
	case optionalScalar, oneofScalar:
		if isText {
			g.line("n += len(m.Get%s())", f.GoName)
		}
	case stringMap:
		g.line("n += hintOfMap(%s)", value)
	case numberList:
		g.line("n += numberHint * len(%s)", value)
	case textList:
		g.line("for _, e := range %s {\nn += 4 + len(e)\n}", value)
	case oneofFlatMessage:
		g.line("if %s {\nn += flatHint\n}", g.isSet(f))
	case oneMessage:
		hint := "flatHint"
		switch {
		case f.Message.Desc.FullName() == errorMessage:
			hint = fmt.Sprintf("w.hintOfSharedError(%s)", value)
		case m.hasCode(f):
			hint = fmt.Sprintf("4 + w.hintOf%s(%s)", nameOf(f.Message), value)
		}
		g.line("if %s != nil {\nn += %s\n}", value, hint)
	case messageList:
		if m.hasCode(f) {
			g.line("for _, e := range %s {\nn += taskHint + w.hintOf%s(e)\n}", value, nameOf(f.Message))
		} else {
			g.line("n += 2 * baseHint * len(%s)", value)
		}
	}
}

// isSet returns the condition under which a field is encoded. For a member of a oneof, it
// declares the wrapper o.
func (g *generator) isSet(f *protogen.Field) string {
	value := "m." + f.GoName
	switch kind := f.Desc.Kind(); {
	case inOneof(f):
		return fmt.Sprintf("o, _ := m.%s.(*%s); o != nil", f.Oneof.GoName, g.qualified(f.GoIdent))
	case f.Desc.HasPresence():
		return value + " != nil"
	case f.Desc.Cardinality() == protoreflect.Repeated, scalars[kind].wireType == "bytes":
		return "len(" + value + ") > 0"
	case kind == protoreflect.BoolKind:
		return value
	case kind == protoreflect.FloatKind, kind == protoreflect.DoubleKind: // -0 is encoded
		return "math.Float64bits(float64(" + value + ")) != 0"
	}
	return value + " != 0"
}

// write adds the function that encodes the fields of a message.
func (g *generator) write(m message) {
	g.line("func (w *writer) write%s(m *%s) {", nameOf(m.Message), g.qualified(m.GoIdent))
	for _, f := range m.Fields {
		value, number := "m."+f.GoName, f.Desc.Number()
		var code string
		switch shapeOf(f) {
		case byLibrary:
			continue
		case textList:
			g.line("for _, e := range %s {\n%s\n}", value, writeScalar(f, "e"))
			continue
		case messageList:
			g.line("for _, e := range %s {\n%s\n}", value, writeMessage(m, f, "e"))
			continue
		case plainScalar:
			code = writeScalar(f, value)
		case optionalScalar:
			code = writeScalar(f, "*"+value)
		case oneofScalar:
			code = writeScalar(f, "o."+f.GoName)
		case stringMap:
			code = fmt.Sprintf("w.entries(%d, %s)", number, value)
		case numberList:
			code = fmt.Sprintf("put%s(w, %d, %s)", scalars[f.Desc.Kind()].packed, number, value)
		case oneMessage:
			code = writeMessage(m, f, value)
		case oneofFlatMessage:
			code = writeMessage(m, f, "o."+f.GoName)
		}
		g.line("if %s {\n%s\n}", g.isSet(f), code)
	}
	g.line("}\n")
}

func writeScalar(f *protogen.Field, value string) string {
	s := scalars[f.Desc.Kind()]
	method := s.wireType
	if f.Desc.Kind() == protoreflect.StringKind {
		method = "string"
	}
	return fmt.Sprintf("w.%s(%d, %s)", method, f.Desc.Number(), fmt.Sprintf(s.write, value))
}

func writeMessage(m message, f *protogen.Field, value string) string {
	switch number := f.Desc.Number(); {
	case f.Message.Desc.FullName() == errorMessage:
		return fmt.Sprintf("w.sharedError(%d, %s)", number, value)
	case m.hasCode(f):
		return fmt.Sprintf("hint := w.hintOf%[1]s(%[2]s)\nat := w.open(%[3]d, hint)\nw.write%[1]s(%[2]s)\nw.close(at, hint)", nameOf(f.Message), value, number)
	default:
		return fmt.Sprintf("w.flat(%d, %s)", number, value)
	}
}
