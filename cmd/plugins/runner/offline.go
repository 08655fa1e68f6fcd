package runner

import "github.com/warrenmq/warren/cmd/plugins"

// ChangedOffline reports whether "rabbitmq-plugins --offline" has saved choices that take effect only at the next start.
func (r *Runner) ChangedOffline() bool {
	r.changing.Lock()
	defer r.changing.Unlock()
	saved, err := plugins.Load(r.cfg.Dir)
	return err == nil && !saved.Pruned(r.configured()).Equal(r.choices) // Start reports a file that cannot be read
}
