package mqtt

import (
	"math/rand/v2"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/mqtt/convert"
	"github.com/warrenmq/warren/broker/topicfilter"
)

func TestSeqSetAgreesWithAMap(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var set seqSet
	model := make(map[uint64]bool)
	for range 500 {
		seq := 1 + rng.Uint64N(2*maxSeqRanges)
		set.add(seq)
		model[seq] = true
		for seq := range uint64(2*maxSeqRanges + 2) {
			if set.has(seq) != model[seq] {
				t.Fatalf("has(%d) = %v in %v", seq, !model[seq], set)
			}
		}
	}
	for seq := range uint64(1000) {
		set.add(1000 + 2*seq)
	}
	if len(set) != maxSeqRanges || !set.has(2998) {
		t.Errorf("a full set has %d ranges", len(set))
	}
}

func TestFIFOKeepsOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var f fifo[int]
	for pushed, popped := 0, 0; pushed < 10_000; {
		if f.len() == 0 || rng.IntN(2) == 0 {
			f.push(pushed)
			pushed++
		} else if got := f.pop(); got != popped {
			t.Fatalf("got %d, want %d", got, popped)
		} else {
			popped++
		}
	}
}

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
