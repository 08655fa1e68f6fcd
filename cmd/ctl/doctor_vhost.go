package ctl

import "github.com/warrenmq/warren/cmd/control"

// getReport fetches the doctor's report, for one virtual host if --vhost is given.
func (c *call) getReport(into any) error {
	if !c.changed("vhost") {
		return c.node.Get(c.ctx, control.Path("warren", "stuck"), into)
	}
	err := c.node.Get(c.ctx, control.Path("warren", "stuck", c.vhost), into)
	if !isMissing(err) {
		return err
	}
	// Every virtual host has this exchange. Reading the virtual host itself would need the administrator tag.
	if err := c.node.Get(c.ctx, control.Path("exchanges", c.vhost, "amq.direct"), new(any)); err != nil {
		return orMissing(err, noVHost(c.vhost))
	}
	return misuse("the node runs an older release that cannot limit the report to one virtual host; omit --vhost, or use an upgraded node")
}
