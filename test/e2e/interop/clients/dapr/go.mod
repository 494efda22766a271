module daprconformance

go 1.27

require github.com/dapr/components-contrib v1.19.6
