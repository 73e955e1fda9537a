package llama

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
)

// The shape of the model.
const (
	embedding   = 32
	feedForward = 64
	heads       = 1
	contextSize = 1 << 16
)

// The numbers of GGUF for the types of values and of tokens.
const (
	typeUint32  uint32 = 4
	typeInt32   uint32 = 5
	typeFloat32 uint32 = 6
	typeString  uint32 = 8
	typeArray   uint32 = 9

	tokenNormal  int32 = 1
	tokenUnknown int32 = 2
	tokenControl int32 = 3
	tokenByte    int32 = 6
)

// words are all that the model says. Their characters of several bytes show a stream that is cut in the wrong place.
var words = []string{"▁cola", "▁año", "▁größe", "▁очередь", "▁行列", "▁queue", "▁slot", "▁✓", "▁fila", "▁ουρά"}

// gguf is a file in llama.cpp's format for models, version 3, with tensors of float32.
type gguf struct {
	settings, shapes, weights bytes.Buffer
	nSettings, nTensors       uint64
}

// put appends values in little endian. A string follows its length.
func put(to *bytes.Buffer, values ...any) {
	for _, v := range values {
		if text, isText := v.(string); isText {
			put(to, uint64(len(text)), []byte(text))
		} else if err := binary.Write(to, binary.LittleEndian, v); err != nil {
			panic(err)
		}
	}
}

// align pads to the default alignment of tensors.
func align(b *bytes.Buffer) {
	for b.Len()%32 != 0 {
		b.WriteByte(0)
	}
}

func (g *gguf) set(key string, value any) {
	g.nSettings++
	put(&g.settings, key)
	switch v := value.(type) {
	case string:
		put(&g.settings, typeString, v)
	case int:
		put(&g.settings, typeUint32, uint32(v))
	case float32:
		put(&g.settings, typeFloat32, v)
	case []int32:
		put(&g.settings, typeArray, typeInt32, uint64(len(v)), v)
	case []string:
		put(&g.settings, typeArray, typeString, uint64(len(v)))
		for _, text := range v {
			put(&g.settings, text)
		}
	}
}

// addTensor adds a vector, or a matrix whose rows have this width.
func (g *gguf) addTensor(name string, width int, values []float32) {
	g.nTensors++
	shape := []uint64{uint64(width)}
	if len(values) > width {
		shape = append(shape, uint64(len(values)/width))
	}
	const ofFloat32 uint32 = 0
	put(&g.shapes, name+".weight", uint32(len(shape)), shape, ofFloat32, uint64(g.weights.Len()))
	put(&g.weights, values)
	align(&g.weights)
}

func (g *gguf) encode() []byte {
	var file bytes.Buffer
	put(&file, []byte("GGUF"), uint32(3), g.nTensors, g.nSettings, g.settings.Bytes(), g.shapes.Bytes())
	align(&file)
	return append(file.Bytes(), g.weights.Bytes()...)
}

// addVocabulary returns the number of tokens that precede the words.
func (g *gguf) addVocabulary() int {
	tokens, kinds := []string{"<unk>", "<s>", "</s>"}, []int32{tokenUnknown, tokenControl, tokenControl}
	for b := range 256 {
		tokens, kinds = append(tokens, fmt.Sprintf("<0x%02X>", b)), append(kinds, tokenByte)
	}
	g.set("tokenizer.ggml.model", "llama")
	g.set("tokenizer.ggml.tokens", slices.Concat(tokens, words))
	g.set("tokenizer.ggml.token_type", slices.Concat(kinds, slices.Repeat([]int32{tokenNormal}, len(words))))
	return len(tokens)
}

// randomModel returns a Llama of one layer with random weights. At the temperature 0 it says only words, and never
// ends an answer.
func randomModel() []byte {
	source := rand.New(rand.NewPCG(1, 2))
	random := func(n int) []float32 {
		values := make([]float32, n)
		for i := range values {
			values[i] = float32(source.NormFloat64() / 4)
		}
		return values
	}
	var g gguf
	g.set("general.architecture", "llama")
	g.set("llama.block_count", 1)
	g.set("llama.context_length", contextSize)
	g.set("llama.embedding_length", embedding)
	g.set("llama.feed_forward_length", feedForward)
	g.set("llama.attention.head_count", heads)
	g.set("llama.attention.layer_norm_rms_epsilon", float32(1e-6))
	others := g.addVocabulary()

	g.addTensor("token_embd", embedding, random((others+len(words))*embedding))
	for _, norm := range []string{"blk.0.attn_norm", "blk.0.ffn_norm", "output_norm"} {
		g.addTensor(norm, embedding, slices.Repeat([]float32{1}, embedding))
	}
	for _, part := range []string{"q", "k", "v", "output"} {
		g.addTensor("blk.0.attn_"+part, embedding, random(embedding*embedding))
	}
	g.addTensor("blk.0.ffn_gate", embedding, random(embedding*feedForward))
	g.addTensor("blk.0.ffn_up", embedding, random(embedding*feedForward))
	g.addTensor("blk.0.ffn_down", feedForward, random(embedding*feedForward))

	// The other tokens score 0. Each word has an opposite, so some word always scores more.
	half := random(len(words) / 2 * embedding)
	opposite := slices.Clone(half)
	for i := range opposite {
		opposite[i] = -opposite[i]
	}
	g.addTensor("output", embedding, slices.Concat(make([]float32, others*embedding), half, opposite))
	return g.encode()
}
