// Command wiregen writes the code with which internal/wire encodes and decodes each message.
// Run it from the root of the repository, after buf has written gen/:
//
//	internal/lab/run wiregen
//
// It reads the descriptors that are compiled into gen/. It does not import internal/wire, so it
// builds even if that package does not.
package main

import (
	"fmt"
	"os"

	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/pluginpb"

	linkpb "reparto/gen/reparto/link/v1"
	pb "reparto/gen/reparto/v1"
)

// output is the generated file, relative to the root of the repository.
const output = "internal/wire/messages.gen.go"

func main() {
	code, err := generate(contract())
	if err == nil {
		err = os.WriteFile(output, code, 0o644)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "wiregen:", err)
		os.Exit(1)
	}
}

// contract returns the files that declare the frames, each after those that it imports.
func contract() *pluginpb.CodeGeneratorRequest {
	request := &pluginpb.CodeGeneratorRequest{}
	added := map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(file protoreflect.FileDescriptor) {
		if added[file.Path()] {
			return
		}
		added[file.Path()] = true
		for i := range file.Imports().Len() {
			add(file.Imports().Get(i))
		}
		request.ProtoFile = append(request.ProtoFile, protodesc.ToFileDescriptorProto(file))
	}
	add(pb.File_reparto_v1_worker_proto)
	add(linkpb.File_reparto_link_v1_link_proto)
	return request
}
