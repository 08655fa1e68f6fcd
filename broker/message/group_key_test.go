package message

import (
	"testing"

	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/wire"
)

func TestGroupKeys(t *testing.T) {
	properties, err := wire.Properties{ContentType: "text/plain", Priority: 1, CorrelationID: "request", Headers: wire.Table{
		"text": "42", "bytes": []byte("42"), "int8": int8(-42), "uint8": uint8(242), "int16": int16(-42), "int32": int32(-42), "int64": int64(42),
		"double": 42.0, "decimal": wire.Decimal{Scale: 1, Value: 420}, "padded": "042", "bool": true, "empty": "", "void": nil,
	}}.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	m := queue.Message{RoutingKey: "orders.eu", Properties: properties}
	for source, want := range map[queue.GroupKey]string{
		"routing-key": "orders.eu", "correlation-id": "request",
		"header:text": "42", "header:bytes": "42", "header:int64": "42", "header:uint8": "242",
		"header:int8": "-42", "header:int16": "-42", "header:int32": "-42", "header:bool": "t\x01",
		"header:double": "42", "header:decimal": "42", "header:padded": "042",
		"header:empty": "", "header:void": "", "header:missing": "",
	} {
		if got := string(AppendGroupKey(nil, source, &m)); got != want {
			t.Errorf("%s: %q, want %q", source, got, want)
		}
		if got := AppendGroupKey(nil, source, &queue.Message{}); len(got) > 0 {
			t.Errorf("%s of an empty message: %q", source, got)
		}
		for n := range properties { // truncated properties must not cause a panic
			AppendGroupKey(nil, source, &queue.Message{Properties: properties[:n]})
		}
	}
}
