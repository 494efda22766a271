module daprconformance

go 1.26

require github.com/dapr/components-contrib v1.16.1
