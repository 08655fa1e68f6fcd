package mqttstate

// CheckOpen returns the error that o would get at the given cluster level, after the session's current connection has ended. It does not
// check the virtual host, and changes nothing. The "ends" result reports whether the stored record ends with that connection.
func (s *State) CheckOpen(o Open, limits Limits, level uint64) (ends bool, err error) {
	c := &change{State: s, Header: Header{Limits: limits}, level: level, hasVHost: func(string) bool { return true }}
	if err := o.validate(c); err != nil {
		return false, err
	}
	old := s.find(o.Key)
	if ends = old != nil && old.Expiry == 0; ends {
		if old.Will == nil {
			c.Limits.Sessions++ // the record makes room for the new one, unless it leaves a pending will
		}
		old = nil
	}
	return ends, c.checkSessionLimits(old, o.Will)
}
