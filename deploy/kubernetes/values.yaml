# Chart values used to generate warren.yaml. Unlike the chart's defaults, they expect you to create the Secrets.
auth: {existingSecret: warren-auth}
cluster: {existingSecret: warren-cluster}
