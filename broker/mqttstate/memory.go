package mqttstate

// recordOverhead estimates the memory of a session record with its index entries, in bytes.
const recordOverhead = 640

func recordBytes(k Key) int { return recordOverhead + len(k.VHost) + len(k.ClientID) }

// SessionBytes estimates the memory of a virtual host's session records and wills.
func (s *State) SessionBytes(vhost string) int64 { return s.sessionBytes[vhost] }

// Growth estimates how much SessionBytes would grow if o were applied, and reports whether o creates a record.
func (s *State) Growth(o Open) (bytes int64, isNew bool) {
	if o.Will != nil {
		bytes = int64(o.Will.Size())
	}
	if s.find(o.Key) != nil {
		return bytes, false
	}
	return bytes + int64(recordBytes(o.Key)), true
}

func (s *State) addSessionBytes(vhost string, bytes int) {
	s.sessionBytes[vhost] += int64(bytes)
	if s.sessionBytes[vhost] == 0 {
		delete(s.sessionBytes, vhost)
	}
}

func (s *State) addWillBytes(vhost string, bytes int) {
	s.willBytes += int64(bytes)
	s.addSessionBytes(vhost, bytes)
}
