package workload

import (
	"slices"
	"testing"
)

func TestEveryChangeToAStreamMessageIsDetected(t *testing.T) {
	w := &streamWorkload{publishers: []*streamPublisher{{name: "p"}}}
	valid := func(encoded []byte) bool {
		_, _, ok := parseStreamBody(w.bodyOf(encoded))
		return ok
	}
	message := dataSection(streamBody("p", 7, 100))
	if !valid(message) {
		t.Fatal("an intact message is reported as corrupt")
	}
	for i := range message {
		changed := slices.Clone(message)
		changed[i] ^= 1
		if valid(changed) || valid(message[:i]) {
			t.Errorf("a change or a cut at byte %d is not detected", i)
		}
	}
	if emptyHeader := []byte{0x00, 0x53, 0x70, 0x45}; valid(append(emptyHeader, message...)) {
		t.Error("an added section is not detected")
	}
}
