module consign-outbox/gormstore

go 1.25.0

require (
	consign-outbox v0.3.0
	gorm.io/gorm v1.31.2
)

require (
	github.com/jinzhu/inflection v1.0.0 // indirect
	github.com/jinzhu/now v1.1.5 // indirect
	golang.org/x/text v0.41.0 // indirect
)

replace consign-outbox => ../
