package postgres

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"reparto/internal/store/record"
)

// array is a parameter of a statement, in the binary format of PostgreSQL's array_recv. Its
// elements must have the type that the statement declares. pgx encodes a slice with an
// allocation per element, which was half of the balancer's work in a Write.
type array struct {
	length   uint32
	elements []byte // each after its size
}

// stringArray returns an array of texts.
func stringArray(all []string) *array {
	a := &array{}
	for _, s := range all {
		a.AddString(s)
	}
	return a
}

// AddBytes adds a bytea; nil is NULL.
func (a *array) AddBytes(b []byte) {
	if b == nil {
		a.elements = a.next(-1)
		return
	}
	a.elements = append(a.next(len(b)), b...)
}

// AddString adds a text or a bytea.
func (a *array) AddString(s string) { a.elements = append(a.next(len(s)), s...) }
func (a *array) AddInt16(n int16)   { a.elements = binary.BigEndian.AppendUint16(a.next(2), uint16(n)) }
func (a *array) AddInt32(n int32)   { a.elements = binary.BigEndian.AppendUint32(a.next(4), uint32(n)) }
func (a *array) AddInt64(n int64)   { a.elements = binary.BigEndian.AppendUint64(a.next(8), uint64(n)) }

// AddTime adds a timestamptz: infinity for the zero time, and for times that a record can't
// store.
func (a *array) AddTime(t time.Time) {
	const year2000 = 946_684_800_000_000 // PostgreSQL counts microseconds from then
	micros := int64(math.MaxInt64)
	if !t.IsZero() && record.Nanos(t) != math.MaxInt64 {
		micros = t.UnixMicro() - year2000
	}
	a.elements = binary.BigEndian.AppendUint64(a.next(8), uint64(micros))
}

// next counts another element, and returns the elements with its size at the end.
func (a *array) next(size int) []byte {
	a.length++
	return binary.BigEndian.AppendUint32(a.elements, uint32(size))
}

// Reset empties the array. It keeps the memory, unless that is much.
func (a *array) Reset() {
	if a.length, a.elements = 0, a.elements[:0]; cap(a.elements) > 2<<20 {
		a.elements = nil
	}
}

// registerArrays lets a connection accept an *array as a parameter.
func registerArrays(m *pgtype.Map) {
	for _, oid := range []uint32{pgtype.TextArrayOID, pgtype.ByteaArrayOID, pgtype.Int2ArrayOID, pgtype.Int4ArrayOID, pgtype.Int8ArrayOID, pgtype.TimestamptzArrayOID} {
		t, _ := m.TypeForOID(oid)
		m.RegisterType(&pgtype.Type{Name: t.Name, OID: oid, Codec: arrayCodec{t.Codec.(*pgtype.ArrayCodec)}})
	}
}

// arrayCodec encodes an *array, and leaves other values to pgx.
type arrayCodec struct{ *pgtype.ArrayCodec }

func (c arrayCodec) PlanEncode(m *pgtype.Map, oid uint32, format int16, value any) pgtype.EncodePlan {
	if _, ok := value.(*array); ok && format == pgtype.BinaryFormatCode {
		return c
	}
	return c.ArrayCodec.PlanEncode(m, oid, format, value)
}

func (c arrayCodec) Encode(value any, b []byte) ([]byte, error) {
	const dimensions, mayHaveNulls, firstIndex = 1, 1, 1
	a := value.(*array)
	for _, n := range [...]uint32{dimensions, mayHaveNulls, c.ElementType.OID, a.length, firstIndex} {
		b = binary.BigEndian.AppendUint32(b, n)
	}
	return append(b, a.elements...), nil
}
