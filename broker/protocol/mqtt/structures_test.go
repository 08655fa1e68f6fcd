package mqtt

import (
	"testing"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/topicfilter"
)

func TestWidenedBindingKeysCoverTheOriginalKey(t *testing.T) {
	var c convert.Converter
	for key, topic := range map[string]string{"a.*.c": "a/b/c", "a.#": "a", ".a": "/a", "a.b.c.d.e.f.g.h.i.j": "a/b/c/d/e/f/g/h/i/j"} {
		for _, wider := range widerKeys(key) {
			if !topicfilter.Match(c.Filter(wider.key), topic) || len(wider.key) > len(key) {
				t.Errorf("%q does not cover %q, or is longer", wider.key, key)
			}
		}
	}
}

func TestValidate(t *testing.T) {
	if err := DefaultConfig().Validate(); err != nil {
		t.Error(err)
	}
	cfg := DefaultConfig()
	cfg.Prefetch = 0
	if err := cfg.Validate(); err == nil || err.Error() != "mqtt.prefetch is 0; set it to a value from 1 to 8192" {
		t.Errorf("got %v", err)
	}
}
