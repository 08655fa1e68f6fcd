package meta

import (
	"slices"
	"testing"

	"github.com/warrenmq/warren/broker/auth"
	pb "github.com/warrenmq/warren/proto"
)

// Watchers need the notification so that they can check MQTT subscriptions and Last Will messages against the new topic permission.
func TestANewTopicPermissionIsReportedToWatchers(t *testing.T) {
	s := newState()
	s.users["eve"] = auth.User{Name: "eve"}
	var eff effects
	put := &pb.MetaCommand_PutTopicPermission{PutTopicPermission: topicToProto(auth.TopicPermission{User: "eve", VHost: "/", Exchange: "amq.topic"})}
	if err := s.access(1, &pb.MetaCommand{Body: put}, &eff); err != nil || !slices.Equal(eff.permitted, []string{"eve"}) {
		t.Errorf("reported %q, error %v", eff.permitted, err)
	}
}
