//go:build linux

package bench

import (
	"bytes"
	"testing"
)

func TestRepeatedSkippedAndCorruptMessagesAreDetected(t *testing.T) {
	var sent sequence
	next := func() []byte { return bytes.Clone(sent.stamp(make([]byte, 32))) }
	first, second, third := next(), next(), next()
	corrupt := bytes.Clone(second)
	corrupt[20]++
	for name, body := range map[string][]byte{"next": second, "repeated": first, "skipped": third, "corrupt": corrupt, "truncated": second[:20], "empty": nil} {
		var received sequence
		check(t, received.check(first))
		if err := received.check(body); (err == nil) != (name == "next") {
			t.Errorf("%s message: error %v", name, err)
		}
	}
}
