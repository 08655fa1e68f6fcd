package amqp10

import "context"

// An opener creates a link's endpoint. The openers are tried in order for each attach frame. An opener returns nil, nil if it does not
// handle the link. If it fails, it must undo its side effects.

// receiverOpeners open links on which the client sends.
var receiverOpeners = []func(context.Context, *link) (receiver, error){
	openManagementRequests,
	openCoordinator,
	openTopicTarget,
	openDynamicTarget,
	openPublisher,
}

// senderOpeners open links on which the client receives.
var senderOpeners = []func(context.Context, *link) (sender, error){
	openManagementResponses,
	openConsumer,
}
