package streamread

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/warrenmq/warren/cluster/internal/objectcache"
	pb "github.com/warrenmq/warren/proto"
)

func TestAReplicaThatWaitsForTheObjectStoreStaysPreferred(t *testing.T) {
	for _, test := range []struct {
		failure   error // of the preferred node
		asked     []string
		preferred string
	}{
		{new(objectcache.Pending), []string{"a"}, "a"},
		{objectcache.ErrUnavailable, []string{"a", "b"}, "a"},
		{errBehind, []string{"a", "b"}, "b"},
	} {
		var asked []string
		r := remote{cfg: &Config{
			Replicas: func(uint64) []string { return []string{"b", "a"} },
			Conn:     func(node string) (*grpc.ClientConn, error) { asked = append(asked, node); return nil, nil },
		}}
		r.preferred.Store(new("a"))
		err := r.tryReplicas(t.Context(), time.Minute, func(context.Context, pb.StreamReadClient) error {
			if len(asked) == 1 {
				return toStatus(test.failure)
			}
			return nil
		})
		if !slices.Equal(asked, test.asked) || r.nodes()[0] != test.preferred || errors.Is(err, errRemoteStore) != (len(asked) == 1) {
			t.Errorf("%v: asked %v, and now prefers %s: %v", test.failure, asked, r.nodes()[0], err)
		}
	}
}
