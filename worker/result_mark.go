package worker

import (
	"bytes"
	"context"
	"encoding/json"
)

// encodeResult encodes what the handler of ctx returns.
func encodeResult(ctx context.Context, value any) ([]byte, error) {
	result, err := json.Marshal(value)
	noteJSONString(ctx, result)
	return result, err
}

// noteJSONString remembers a result that the SDK has encoded, if that is a JSON string. A reader that takes plain
// text then gets it without the quotes.
func noteJSONString(ctx context.Context, encoded []byte) {
	if !bytes.HasPrefix(encoded, []byte{'"'}) {
		return
	}
	j, inHandler := ctx.Value(jobKey{}).(*job)
	if !inHandler {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if !j.returned { // middleware may have returned without waiting for the handler
		j.jsonString = encoded
	}
}

// markResult marks the answer if its result is what noteJSONString has got. Middleware may have replaced that.
func (j *job) markResult(result []byte) {
	if len(result) == 0 || result[0] != '"' {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.answer.ResultJsonString = bytes.Equal(result, j.jsonString)
}
