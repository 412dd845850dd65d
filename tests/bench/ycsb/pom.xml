<?xml version="1.0" encoding="UTF-8"?>
<!-- The libraries of the YCSB benchmark. tests/bench/report downloads them, and compiles SqlBinding.java against them. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>trandb.bench</groupId>
  <artifactId>ycsb</artifactId>
  <version>0</version>
  <packaging>pom</packaging>

  <properties>
    <ycsb.version>0.17.0</ycsb.version>
    <jdbc.version>42.7.15</jdbc.version>
  </properties>

  <dependencies>
    <dependency>
      <groupId>site.ycsb</groupId>
      <artifactId>core</artifactId>
      <version>${ycsb.version}</version>
    </dependency>
    <dependency>
      <groupId>org.postgresql</groupId>
      <artifactId>postgresql</artifactId>
      <version>${jdbc.version}</version>
    </dependency>
  </dependencies>
</project>
