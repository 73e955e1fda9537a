package task

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

func TestMayBeWorkersFault_Reasons_OnlyUnintendedErrors(t *testing.T) {
	for reason, want := range map[string]bool{
		"HANDLER_ERROR": true, "PANIC": true, "PROCESS_DIED": true, "EXIT_STATUS": true, "EXEC_FAILED": true,
		"TEXT_WORKER_ERROR": true, "INVALID_PAYLOAD": false, "RESULT_TOO_LARGE": false, "NO_SUCH_ORDER": false,
	} {
		plain, delayed := Failure{Reason: reason, Retry: true}, Failure{Reason: reason, RetryAfter: time.Second}
		if plain.MayBeWorkersFault() != want || delayed.MayBeWorkersFault() {
			t.Errorf("%s: want %v, and false with a time for the retry", reason, want)
		}
	}
}

func TestMayBeWorkersFault_GRPCStatus_OnlyErrorsOfTheServer(t *testing.T) {
	want := map[codes.Code]bool{codes.Unknown: true, codes.Internal: true, codes.Unavailable: true, codes.DataLoss: true}
	for code := range codes.Unauthenticated + 1 {
		encoded, err := proto.Marshal(status.New(code, "no").Proto())
		f := Failure{Reason: "RPC_STATUS", Status: string(encoded)}
		if err != nil || f.MayBeWorkersFault() != want[code] {
			t.Errorf("%v: want %v (%v)", code, want[code], err)
		}
	}
}
