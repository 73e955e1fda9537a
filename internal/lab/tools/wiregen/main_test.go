package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	gengo "google.golang.org/protobuf/cmd/protoc-gen-go/internal_gengo"
	"google.golang.org/protobuf/compiler/protogen"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"reparto/internal/test/testkit"
)

const root = "../../../.."

func must[V any](v V, err error) V {
	if err != nil {
		panic(err)
	}
	return v
}

func TestGenerate_Contract_IsCommitted(t *testing.T) {
	if !bytes.Equal(must(generate(contract())), must(os.ReadFile(filepath.Join(root, output)))) {
		t.Errorf("%s is out of date: run make generate", output)
	}
}

// The test adds testdata/kinds.txtpb to the contract of the link, and runs the tests of the codec
// with the code that is generated for that.
func TestGenerate_EveryKindOfField_Arrives(t *testing.T) {
	testkit.Long(t)
	request := contract()
	link := request.ProtoFile[len(request.ProtoFile)-1]
	added := &descriptorpb.FileDescriptorProto{}
	if err := prototext.Unmarshal(must(os.ReadFile("testdata/kinds.txtpb")), added); err != nil {
		t.Fatal(err)
	}
	link.EnumType = append(link.EnumType, added.EnumType...)
	link.MessageType = append(link.MessageType, added.MessageType[1:]...)
	for _, m := range link.MessageType {
		if m.GetName() == "Task" || m.GetName() == "Assign" {
			more := proto.CloneOf(added.MessageType[0])
			m.Field = append(m.Field, more.Field...)
		}
	}
	codec := must(generate(request))
	request.FileToGenerate = []string{link.GetName()}
	plugin := must(protogen.Options{}.New(request))
	types := must(gengo.GenerateFile(plugin, plugin.FilesByPath[link.GetName()]).Content())

	dir, replace := t.TempDir(), map[string]string{}
	write := func(name string, content []byte) string {
		path := filepath.Join(dir, filepath.Base(name))
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, content := range map[string][]byte{output: codec, "gen/reparto/link/v1/link.pb.go": types} {
		replace[name] = write(name, content)
	}
	overlay := write("overlay.json", must(json.Marshal(map[string]any{"Replace": replace})))
	test := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-overlay", overlay, "-run", "TestLink_EveryField", "-v", "./internal/wire")
	test.Dir = root
	if out, err := test.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS")) {
		t.Errorf("%v\n%s", err, out)
	}
}
