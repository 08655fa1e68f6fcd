package tracing

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"

	"github.com/warrenmq/warren/internal/certs"
)

// reloadingTLS verifies each new connection to the collector with the current CA file.
type reloadingTLS struct {
	credentials.TransportCredentials
	trust *certs.Source[certs.Trust]
}

func (r reloadingTLS) ClientHandshake(ctx context.Context, authority string, conn net.Conn) (net.Conn, credentials.AuthInfo, error) {
	return credentials.NewTLS(r.trust.Current().Config).ClientHandshake(ctx, authority, conn)
}

func (r reloadingTLS) Clone() credentials.TransportCredentials { return r }
