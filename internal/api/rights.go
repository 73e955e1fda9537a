package api

import (
	"iter"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
)

// rightNamed has the values of the method option "right" of the contract.
var rightNamed = map[string]admission.Right{
	"anybody":        admission.Anybody,
	"submit":         admission.Submit,
	"read":           admission.Read,
	"manage":         admission.Manage,
	"answer":         admission.Answer,
	"work":           admission.Work,
	"adapt":          admission.Adapt,
	"schedule":       admission.Schedule,
	"read_schedules": admission.ReadSchedules,
	"observe":        admission.Observe,
	"administer":     admission.Administer,
}

// rightTo maps each method to the right that it requires. Methods not listed require the
// right to administer. Reading the descriptors takes a millisecond, which the command line must not pay.
var rightTo = sync.OnceValue(func() map[string]admission.Right {
	rights := map[string]admission.Right{
		AnyMethod: admission.Submit,

		"/grpc.reflection.v1.ServerReflection/ServerReflectionInfo":      admission.Anybody,
		"/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo": admission.Anybody,
	}
	for method, right := range declaredRights() {
		rights[method] = rightNamed[right]
	}
	return rights
})

// declaredRights yields the full name of each method of the contract, and the right that
// the method declares, or "".
func declaredRights() iter.Seq2[string, string] {
	return func(yield func(method, right string) bool) {
		protoregistry.GlobalFiles.RangeFilesByPackage("reparto.v1", func(f protoreflect.FileDescriptor) bool {
			for i := range f.Services().Len() {
				service := f.Services().Get(i)
				for j := range service.Methods().Len() {
					m := service.Methods().Get(j)
					if !yield("/"+string(service.FullName())+"/"+string(m.Name()), declaredRight(m)) {
						return false
					}
				}
			}
			return true
		})
	}
}

func declaredRight(m protoreflect.MethodDescriptor) string {
	option := pb.E_Right
	if proto.HasExtension(m.Options(), pb.E_AdminRight) {
		option = pb.E_AdminRight
	}
	right, _ := proto.GetExtension(m.Options(), option).(string)
	return right
}
