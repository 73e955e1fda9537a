package method

import (
	"reflect"
	"testing"
)

func TestServiceOfRoute_Functions_OnlyRoutesHaveOne(t *testing.T) {
	for function, want := range map[string]string{
		Route("shop.Cart"): "shop.Cart", "/shop.Cart/Add": "", "/shop.Cart/Add/": "", "shop.Cart/": "", "/": "", "//": "",
		"": "", Route("grpc.health.v1.Health"): "",
	} {
		if got, ok := ServiceOfRoute(function); got != want || ok != (want != "") {
			t.Errorf("%q: got %q, %v; want %q", function, got, ok, want)
		}
	}
}

func TestHead_Headers_ArriveAsSent(t *testing.T) {
	want := map[string][]string{"region": {"eu", "us"}, "key-bin": {"\x00\xff"}}
	got, err := DecodeHead(EncodeHead(want))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := DecodeHead([]byte("[1]")); err == nil {
		t.Error("a list was accepted as a head")
	}
}
