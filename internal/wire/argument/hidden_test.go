package argument

import (
	"database/sql"
	"encoding/json/jsontext"
	"fmt"
	"log/slog"
	"math/big"
	"net/http"
	"net/url"
	"reflect"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"
	"google.golang.org/protobuf/types/known/structpb"
)

type Money struct{ cents int }

type order struct {
	Customer string
	Amount   Money
}

type base struct{ Amount Money }

type node struct {
	Next   *node
	Amount *Money
}

type streamed struct{ cents int }

func (s streamed) MarshalJSONTo(e *jsontext.Encoder) error {
	return e.WriteToken(jsontext.Int(int64(s.cents)))
}

func TestHiddenStruct_Nested_IsRefusedByTypeAndByValue(t *testing.T) {
	type guarded struct {
		sync.Mutex
		cents int
	}
	type withName struct {
		Name string
		Money
	}
	for where, value := range map[string]any{
		"argument.order.Amount":   map[string][]*order{"a": {{Amount: Money{1999}}}},
		"argument.base.Amount":    struct{ base }{},
		"argument.node.Amount":    node{Next: &node{Amount: &Money{1}}},
		"argument.withName.Money": withName{},
		"argument.guarded has":    &guarded{cents: 1},
		"].V would":               sql.Null[Money]{},
		"atomic.Int64 has":        &struct{ Cents atomic.Int64 }{},
		"middleware.Metadata has": struct{ Meta middleware.Metadata }{},
		"big.Int has":             map[string]big.Int{"never addressable": {}},
	} {
		_, err := Encode(value)
		byType := verdictOf(reflect.PointerTo(reflect.TypeOf(value)), written).hidden
		if !IsHidden(err) || !strings.Contains(err.Error(), where) || byType == nil {
			t.Errorf("%s: the value gives %v, and its type %v", where, err, byType)
		}
	}
}

func TestHiddenStruct_InsideAnInterface_IsRefusedByValue(t *testing.T) {
	_, err := Encode(map[string]any{"order": struct{ Amount any }{Money{1999}}})
	if !IsHidden(err) || Check[map[string]any]() != nil {
		t.Errorf("the value gives %v, and its type %v", err, Check[map[string]any]())
	}
}

func TestHiddenStruct_HealthyTypes_Pass(t *testing.T) {
	type ownOutput s3.PutObjectOutput
	type cache struct{ hits int }
	upload := s3.PutObjectOutput{ETag: new("tag")}
	upload.ResultMetadata.Set("request", "id")
	for _, value := range []any{
		upload, ownOutput(upload), struct{ Upload *s3.PutObjectOutput }{&upload}, struct{ s3.PutObjectOutput }{upload},
		s3.GetObjectOutput{}, s3.ListObjectsV2Output{}, s3.DeleteBucketOutput{}, []*s3.HeadObjectOutput{{}},
		url.URL{User: url.User("ada")}, http.Cookie{}, structpb.NewStringValue("{}"), streamed{1},
		&struct {
			sync.Mutex
			cache
			Once   sync.Once
			Log    *slog.Logger `json:"-"`
			amount Money
			At     time.Time
			Done   map[string]struct{}
		}{Log: slog.Default(), cache: cache{hits: 1}, amount: Money{1}, Done: map[string]struct{}{"a": {}}},
		&struct{ mu sync.RWMutex }{},
	} {
		_, err := Encode(value)
		byType := verdictOf(reflect.PointerTo(reflect.TypeOf(value)), written).hidden
		if err != nil || byType != nil {
			t.Errorf("%T: the value gives %v, and its type %v", value, err, byType)
		}
	}
}

func TestEncode_NilPointerToAHiddenStruct_LosesNothing(t *testing.T) {
	if _, err := Encode([]any{node{}, struct{}{}}); err != nil {
		t.Error(err)
	}
}

func TestEncode_MethodHasAPointerReceiver_IsCalled(t *testing.T) {
	encoded, err := Encode(struct{ Cents big.Int }{*big.NewInt(1999)})
	if string(encoded) != `{"Cents":1999}` {
		t.Errorf("got %s, %v", encoded, err)
	}
}

func TestDecode_HiddenStruct_FailsOnlyIfItDropsData(t *testing.T) {
	for data, isRefused := range map[string]bool{
		`{"Amount":{"cents":1999}}`: true, `{"Amount":{}}`: false, `{"Amount":null,"NewField":1}`: false,
	} {
		if err := Decode([]byte(data), new(node)); IsHidden(err) != isRefused || (err != nil) != isRefused {
			t.Errorf("%s: %v", data, err)
		}
	}
}

type onlyWritten struct{ cents int }

func (m onlyWritten) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, `{"cents":%d}`, m.cents), nil
}

type onlyRead struct{ text string }

func (m *onlyRead) UnmarshalJSON(data []byte) error {
	m.text = string(data)
	return nil
}

func TestHiddenStruct_OnlyOneOfTheMethods_IsRefusedInTheOtherDirection(t *testing.T) {
	encoded, err := Encode([]onlyWritten{{1999}}) // the receiver may have another type, or language
	if string(encoded) != `[{"cents":1999}]` || Check[[]onlyWritten]() != nil {
		t.Fatalf("got %s, %v", encoded, err)
	}
	if err := Decode(encoded, new([]onlyWritten)); !IsHidden(err) || !strings.Contains(err.Error(), "UnmarshalJSON") {
		t.Errorf("decoding gives %v", err)
	}
	var got map[string]onlyRead
	if err := Decode([]byte(`{"a":{"cents":1}}`), &got); err != nil || got["a"].text != `{"cents":1}` {
		t.Errorf("got %v, %v", got, err)
	}
	type both struct {
		First  onlyRead
		Second onlyWritten
	}
	if err := Decode([]byte(`{"First":1,"Second":{"cents":1}}`), new(both)); !IsHidden(err) {
		t.Errorf("after a field that decodes itself: %v", err)
	}
	if CheckRoundTrip[*onlyWritten]() == nil || CheckRoundTrip[*onlyRead]() == nil {
		t.Error("a step could save such a value")
	}
	if err := CheckRoundTrip[*struct {
		At     time.Time
		Cents  big.Int
		Upload s3.PutObjectOutput
	}](); err != nil {
		t.Error(err)
	}
}

func TestEncode_PointerReceiverInAMap_AdvisesAPointer(t *testing.T) {
	if _, err := Encode(map[string]big.Int{"a": {}}); !strings.Contains(fmt.Sprint(err), "use a pointer to it") {
		t.Error(err)
	}
	if encoded, err := Encode(map[string]*big.Int{"a": big.NewInt(1999)}); string(encoded) != `{"a":1999}` {
		t.Errorf("got %s, %v", encoded, err)
	}
}

func TestIsOwn_TellsTheProgramFromItsLibraries(t *testing.T) {
	build := &debug.BuildInfo{Main: debug.Module{Path: "shop"}, Deps: []*debug.Module{
		{Path: "shop/sdk", Version: "v1.0.0"}, {Path: "example.com/workspace", Version: "(devel)"},
	}}
	for pkg, want := range map[string]bool{
		"main": true, "shop": true, "shop_test": true, "shop/money": true, "example.com/workspace/money": true,
		"shopify": false, "shop/sdk/types": false, "net/url": false,
	} {
		if isOwnIn(build, pkg) != want {
			t.Errorf("%s: want %v", pkg, want)
		}
	}
}
