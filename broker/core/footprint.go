package core

import (
	"strings"

	"github.com/warrenmq/warren/internal/budget"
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

// tableStep is the unit in which a TableMemory is charged. A table below this size is covered by its connection's charge.
const tableStep = 4 << 10

// TableMemory is the memory that a front end holds for a growing table of one connection. The zero value holds nothing, and closing the
// client releases the memory.
type TableMemory struct{ charged int64 }

// Grow raises the charge to bytes, or returns an error that matches budget.ErrFull.
func (m *TableMemory) Grow(c *Client, bytes int) error {
	more := int64(bytes)/tableStep*tableStep - m.charged
	if more <= 0 {
		return nil
	}
	if err := c.footprint.CheckFit(more); err != nil {
		return err
	}
	c.footprint.Charge(more)
	m.charged += more
	return nil
}

// Set changes the charge to bytes, even if that exceeds the budget. Use it for a table that is already allocated.
func (m *TableMemory) Set(c *Client, bytes int) {
	if change := int64(bytes)/tableStep*tableStep - m.charged; change != 0 {
		c.footprint.Charge(change)
		m.charged += change
	}
}
