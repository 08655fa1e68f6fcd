- hosts: localhost
  gather_facts: false
  collections: [community.rabbitmq]
  vars:
    api: &api {login_host: "{{ api_host }}", login_port: "{{ api_port }}", login_user: app, login_password: secret, vhost: shop}
  tasks:
    - name: The configured plugins, which are already enabled
      rabbitmq_plugin: {names: "rabbitmq_management,rabbitmq_tracing", new_only: true}
    - name: Feature flags, which are always enabled
      rabbitmq_feature_flag: {name: "{{ item }}"}
      loop: [stream_filtering, stream_single_active_consumer, mqtt_v5]
    - name: Exactly these built-in, optional and skipped plugins
      rabbitmq_plugin:
        names: rabbitmq_management,rabbitmq_tracing,rabbitmq_shovel_management,rabbitmq_stomp,rabbitmq_top,rabbitmq_web_mqtt_examples
    - rabbitmq_vhost: {name: shop}
    - rabbitmq_vhost_limits: {vhost: shop, max_connections: 100, max_queues: 50}
    - rabbitmq_user:
        user: app
        password: secret
        update_password: always
        tags: administrator,admin
        permissions: [{vhost: shop, configure_priv: .*, read_priv: .*, write_priv: .*}]
        topic_permissions: [{vhost: shop, exchange: amq.topic, read_priv: .*, write_priv: ^orders}]
    - rabbitmq_user_limits: {user: app, max_connections: 10, max_channels: 100}
    - rabbitmq_policy: {vhost: shop, name: lazy, pattern: '^orders\.', apply_to: queues, priority: "3", tags: {queue-mode: lazy, max-length: 1000}}
    - rabbitmq_parameter: {vhost: shop, component: federation-upstream, name: east, value: '{{ {"uri": "amqp:///shop"} | to_json | string }}'}
    - rabbitmq_global_parameter: {name: cluster_name, value: '"shop"'}
    - rabbitmq_exchange: {<<: *api, name: events, exchange_type: topic}
    - rabbitmq_queue: {<<: *api, name: orders, message_ttl: 60000, dead_letter_exchange: amq.fanout}
    - rabbitmq_binding: {<<: *api, name: events, destination: orders, destination_type: queue, routing_key: order.#}
