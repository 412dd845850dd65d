databaseChangeLog:
  - changeSet:
      id: tables
      author: test
      changes:
        - createSequence: {sequenceName: tickets, startValue: 10}
        - createTable:
            tableName: person
            remarks: People
            columns:
              - column: {name: id, type: bigint, autoIncrement: true, constraints: {primaryKey: true}}
              - column: {name: name, type: varchar(20), constraints: {nullable: false, unique: true}}
              - column: {name: manager, type: bigint, constraints: {references: person(id), foreignKeyName: managed}}
              - column: {name: joined, type: timestamp, defaultValueComputed: now()}
        - insert: {tableName: person, columns: [{column: {name: name, value: Ada}}]}
        - modifyDataType: {tableName: person, columnName: name, newDataType: varchar(80)}
  - changeSet:
      id: salaries
      author: test
      preConditions:
        - foreignKeyConstraintExists: {foreignKeyName: managed, foreignKeyTableName: person}
        - sequenceExists: {sequenceName: tickets}
      changes:
        - addColumn: {tableName: person, columns: [{column: {name: salary, type: "decimal(8,2)", defaultValueNumeric: 5}}]}
        - createIndex: {tableName: person, indexName: by_salary, columns: [{column: {name: salary, descending: true}}]}
        - createView: {viewName: paid, selectQuery: SELECT name FROM person WHERE salary > 0}
