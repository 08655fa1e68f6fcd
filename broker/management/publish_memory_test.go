package management

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/warrenmq/warren/internal/budget/budgettest"
)

func TestAPublishOverHTTPWaitsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := withBroker(t)
		memory, passTurn := budgettest.Exhausted(t)
		w.server.cfg.Core.Memory = memory
		w.rewire()
		publish := `POST /api/exchanges/%2F/amq.default/publish {"routing_key":"q","payload_encoding":"string","properties":{},` +
			`"payload":"` + strings.Repeat("x", 20_000) + `"}`
		w.steps([]step{{publish, 429, `{"error":"too_many_requests","reason":` +
			`"message not published: the node's memory budget for incoming messages is used up; try again later"}`}})
		go w.steps([]step{{publish, 200, `{"routed":true}`}})
		time.Sleep(time.Second)
		passTurn()
	})
}
