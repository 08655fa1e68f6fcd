package migrate

import "testing"

// Version 0.5.0 stored these keys. Unicode 17 added U+20C1.
func TestTheStateFileKeepsItsKeysInEveryUnicodeVersion(t *testing.T) {
	if got := string(queueName{"v\u20c1", "é\u20c1"}.key()); got != `"v\u20c1" "é\u20c1"` {
		t.Errorf("the key is %s", got)
	}
}
