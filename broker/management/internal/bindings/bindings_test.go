package bindings

import "testing"

// Version 0.5.0 listed this key.
func TestThePropertiesKeyOfArgumentsWithInvalidUTF8IsStable(t *testing.T) {
	if got := propertiesKey("k", map[string]any{"city": "K\xf6ln"}); got != "k~HNUSIN13" {
		t.Errorf("the key is %s", got)
	}
}
