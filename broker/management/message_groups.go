package management

import "github.com/warrenmq/warren/broker/leader"

// messageGroupsJSON holds the fields that only a queue with message groups has.
type messageGroupsJSON struct {
	GroupKey   string `json:"group_key"`
	KeysOwned  uint64 `json:"group_keys_owned"`
	KeyWaiting uint64 `json:"messages_waiting_for_key"`
}

func showMessageGroups(s leader.GroupStats) *messageGroupsJSON {
	if s.GroupKey == "" {
		return nil
	}
	return &messageGroupsJSON{GroupKey: string(s.GroupKey), KeysOwned: s.KeysOwned, KeyWaiting: s.KeyWaiting}
}
