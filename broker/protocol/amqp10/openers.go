package amqp10

import "context"

// The openers are tried in order for each attach. One that does not take the link returns neither an endpoint nor an
// error. One that fails must leave nothing behind.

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
