package core

import (
	"strings"

	"github.com/warrenmq/warren/broker/internal/budget"
)

// Estimates of the memory that an idle client needs, in bytes.
const (
	connectionBytes     = 28 << 10
	mqttConnectionBytes = 14 << 10
	tlsBytes            = 16 << 10
	sessionBytes        = 2 << 10
	consumerBytes       = 3 << 10
)

// openFootprint charges a new connection to the memory budget, and returns the account for its sessions and consumers.
// Internal clients have no account.
func openFootprint(memory *budget.Budget, info *Info) (*budget.Account, error) {
	if info.Internal {
		return nil, nil
	}
	bytes := int64(connectionBytes)
	if strings.HasPrefix(info.ProtocolLabel, "mqtt") {
		bytes = mqttConnectionBytes
	}
	if info.TLS != nil {
		bytes += tlsBytes
	}
	bytes += budget.SizeOf(info.ClientProperties)
	account := memory.Account(budget.Connections, info.VHost)
	if err := account.CheckFit(bytes); err != nil {
		account.Close()
		return nil, errorf(NotAllowed, "connection refused: %v", err)
	}
	account.Charge(bytes)
	return account, nil
}
