package meta

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/warrenmq/warren/broker/mqttstate"
)

var errNoSessionMemory = errors.New("no memory for a new session")

// fullBudget refuses new sessions once its store is set, as a node's exhausted memory budget does.
type fullBudget struct {
	allowAll
	store atomic.Pointer[MQTTStore]
}

func (g *fullBudget) CheckSession(o mqttstate.Open) error {
	isNew := false
	if store := g.store.Load(); store != nil {
		store.Read(func(s *mqttstate.State) { _, isNew = s.Growth(o) })
	}
	if isNew {
		return errNoSessionMemory
	}
	return nil
}

func TestCheckOpenNeedsMemoryUnlessTheRecordSurvivesTheTakeover(t *testing.T) {
	simulate(t, func(t *testing.T, c *simCluster) {
		guard := new(fullBudget)
		n := mqttCluster(c, func(cfg *Config) { cfg.Guard = guard })[0]
		open := func(clientID, connection string, expiry uint32) mqttstate.Open {
			return mqttstate.Open{Key: mqttstate.Key{VHost: "/", ClientID: clientID}, Connection: connection, Expiry: expiry}
		}
		n.mqtt(open("persistent", "first", 60))
		n.mqtt(open("clean", "second", 0))
		store := n.running().MQTT()
		guard.store.Store(store)
		for clientID, want := range map[string]error{"persistent": nil, "clean": errNoSessionMemory, "new": errNoSessionMemory, "": mqttstate.ErrInvalid} {
			if err := store.CheckOpen(open(clientID, "third", 60)); !errors.Is(err, want) {
				t.Errorf("client %q: got %v, want %v", clientID, err, want)
			}
		}
	})
}
