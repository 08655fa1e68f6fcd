package meta

import "github.com/warrenmq/warren/broker/mqttstate"

// CheckOpen returns the error, if any, with which Apply would refuse o after the session's current connection has ended. It reads only
// this node's copy of the state.
func (s *MQTTStore) CheckOpen(o mqttstate.Open) (err error) {
	var ends bool
	level := s.local.Level()
	s.Read(func(state *mqttstate.State) { ends, err = state.CheckOpen(o, s.Limits(), level) })
	if err != nil {
		return err
	}
	if ends {
		o.ClientID = "" // no record has this ID, so the guard requires memory for a new record
	}
	return s.cfg.guard().CheckSession(o)
}
