package core

import "context"

// CheckConsume runs the checks of Consume that do not need the queue's leader. It does not subscribe.
func (s *Session) CheckConsume(ctx context.Context, name string, o ConsumeOptions) error {
	if err := s.CheckConsumerCount(len(s.consumers)); err != nil {
		return err
	}
	_, err := s.NewSubscriber(ctx, name, o)
	return err
}
