package security

import (
	"bytes"
	"testing"
)

// While the secret is being changed, a node must accept exactly the nodes that are at most one round ahead or behind.
func TestOnlyNeighboringRoundsOfASecretChangeAcceptEachOther(t *testing.T) {
	const next = "fedcba9876543210fedcba9876543210"
	both := func(used, accepted string) *Keys {
		k, err := newKeys(t, used).WithSecondary(accepted)
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	rounds := []*Keys{newKeys(t, secret), both(secret, next), both(next, secret), newKeys(t, next)}
	for i, serverKeys := range rounds {
		for j, clientKeys := range rounds {
			server, _ := nodeTLS(t, serverKeys, alpha)
			_, client := nodeTLS(t, clientKeys, beta)
			_, serverErr, clientErr := handshake(t, server, Expect(client, alpha))
			if want := max(i-j, j-i) <= 1; (serverErr == nil) != want || (clientErr == nil) != want {
				t.Errorf("server in round %d, client in round %d: %v, %v; want success: %v", i, j, serverErr, clientErr, want)
			}
		}
	}
	if k := rounds[1]; !bytes.Equal(k.GossipKey(), rounds[0].GossipKey()) || !bytes.Equal(k.SecondaryGossipKey(), rounds[3].GossipKey()) {
		t.Error("the gossip keys are not those of the two secrets")
	}
}
