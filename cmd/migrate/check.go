package migrate

import (
	"context"
	"slices"
)

// Check is the dry run of Run. Warren checks the requests that precede the first message, and changes nothing. Check fails if Run would stop
// at one of them, and adds the definitions that Warren would refuse to the Plan. It calls unchecked for each check that needs a real run.
func (m *Migration) Check(ctx context.Context, unchecked func(what string)) error {
	target, dry := *m.target, *m.target.API
	defer func() { *m.target = target }()
	dry.Dry, dry.Unchecked = func(string, string) {}, unchecked
	m.target.API = &dry
	if !m.cfg.SkipDefinitions {
		failed, err := m.uploadDefinitions(ctx)
		if err != nil {
			return err
		}
		for _, note := range failed {
			if !slices.ContainsFunc(m.Plan.Findings, func(f Finding) bool { return f.Kind == NotImported && slices.Contains(f.Objects, note.Object) }) {
				m.Plan.add(NotImported, note.Object, note.Reason)
			}
		}
	}
	unchecked("whether the state file can be written")
	if m.cfg.SkipMessages {
		return nil
	}
	unchecked("whether Warren accepts the AMQP connection and each message")
	return m.createUser(ctx)
}
