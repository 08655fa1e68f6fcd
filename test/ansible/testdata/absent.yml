# Undoes present.yml. The administrator and the virtual host stay, because other tasks need them in the second run.
- hosts: localhost
  gather_facts: false
  collections: [community.rabbitmq]
  vars:
    api: &api {login_host: "{{ api_host }}", login_port: "{{ api_port }}", login_user: app, login_password: secret, vhost: shop, state: absent}
  tasks:
    - rabbitmq_binding: {<<: *api, name: events, destination: orders, destination_type: queue, routing_key: order.#}
    - rabbitmq_queue: {<<: *api, name: orders}
    - rabbitmq_exchange: {<<: *api, name: events}
    - rabbitmq_global_parameter: {name: cluster_name, state: absent}
    - rabbitmq_parameter: {vhost: shop, component: federation-upstream, name: east, state: absent}
    - rabbitmq_policy: {vhost: shop, name: lazy, state: absent}
    - rabbitmq_user_limits: {user: app, state: absent}
    - rabbitmq_vhost_limits: {vhost: shop, state: absent}
    - rabbitmq_user: {user: guest, state: absent}
    - rabbitmq_vhost: {name: /, state: absent}
    - rabbitmq_plugin: {names: "rabbitmq_tracing,rabbitmq_shovel_management,rabbitmq_stomp,rabbitmq_top", state: disabled}
