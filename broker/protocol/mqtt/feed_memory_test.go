package mqtt

import (
	"testing"

	"github.com/warrenmq/warren/internal/budget"
)

func TestFeedMessagesOfStalledClientsStayWithinTheBudget(t *testing.T) {
	const limit = 4 << 20
	for _, size := range []int64{1 << 10, 100 << 10} {
		memory, clients := budget.New(limit), make([]feedMemory, 50)
		held := func() int64 { return memory.Status().Uses[budget.Delivering].Bytes }
		dropped := 0
		for round := range 100 {
			shared := sharePayload(memory, "/", size)
			for i := range clients {
				fits := clients[i].hold(memory, "/", &item{cost: size}, shared, true)
				if !fits {
					dropped++
				}
			}
			shared.release()
			if round == 0 && (held() > size || dropped > 0) {
				t.Fatalf("size %d: the first message holds %d bytes and was dropped %d times", size, held(), dropped)
			}
		}
		if dropped == 0 || held() == 0 || held() > limit {
			t.Errorf("size %d: %d messages were dropped, and %d bytes are held", size, dropped, held())
		}
		for i := range clients {
			clients[i].release(size)
			clients[i].close()
		}
		if held() != 0 {
			t.Errorf("size %d: %d bytes are held after all clients have closed", size, held())
		}
	}
}
