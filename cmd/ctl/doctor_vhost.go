package ctl

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/warrenmq/warren/cmd/control"
)

// getReport fetches the doctor's report, for one virtual host if --vhost is given.
func (c *call) getReport(into any) error {
	if !c.changed("vhost") {
		return c.node.Get(c.ctx, control.Path("warren", "stuck"), into)
	}
	err := c.node.Get(c.ctx, control.Path("warren", "stuck", c.vhost), into)
	if refusal, ok := errors.AsType[*control.Refusal](err); ok && refusal.Code == http.StatusNotFound {
		return misuse(fmt.Sprintf("virtual host %q does not exist, or the node runs an older release that cannot limit the report to one", c.vhost))
	}
	return err
}
