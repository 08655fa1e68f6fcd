package fifo

import (
	"math/rand/v2"
	"testing"
)

func TestFIFOKeepsOrder(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var f List[int]
	for pushed, popped := 0, 0; pushed < 10_000; {
		if f.Len() == 0 || rng.IntN(2) == 0 {
			f.Push(pushed)
			pushed++
		} else if got := f.Pop(); got != popped {
			t.Fatalf("got %d, want %d", got, popped)
		} else {
			popped++
		}
	}
}
