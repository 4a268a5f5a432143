<?xml version="1.0" encoding="UTF-8"?>
<!-- The class path of WordCount.java. rocketmq-streams brings its own versions of the RocketMQ client and tools. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>quorate.test</groupId>
  <artifactId>streams</artifactId>
  <version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.rocketmq</groupId><artifactId>rocketmq-streams</artifactId><version>1.1.1</version></dependency>
  </dependencies>
</project>
