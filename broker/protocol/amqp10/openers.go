package amqp10

import "context"

// The openers are tried in order for each attach. An opener returns nil, nil if it does not handle the link. An opener that
// fails must undo its side effects.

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
