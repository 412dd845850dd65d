import java.util.Map;
import org.flowable.engine.ProcessEngineConfiguration;

public class FlowableReview {
    static final String PROCESS = """
        <definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:f="http://flowable.org/bpmn" targetNamespace="test">
          <process id="review">
            <startEvent id="start"/>
            <sequenceFlow sourceRef="start" targetRef="approve"/>
            <userTask id="approve" f:candidateGroups="editors"/>
            <sequenceFlow sourceRef="approve" targetRef="pay"/>
            <serviceTask id="pay" f:async="true" f:expression="${pages * 2}" f:resultVariable="fee"/>
            <sequenceFlow sourceRef="pay" targetRef="end"/>
            <endEvent id="end"/>
          </process>
        </definitions>""";

    public static void main(String[] args) {
        boolean migrates = args[0].equals("migrate");
        var engine = ProcessEngineConfiguration.createStandaloneProcessEngineConfiguration()
            .setJdbcDriver("org.postgresql.Driver").setJdbcUrl(System.getenv("JDBC_URL"))
            .setDatabaseSchemaUpdate(String.valueOf(migrates)).buildProcessEngine();
        var repository = engine.getRepositoryService();
        if (migrates) {
            repository.createDeployment().addString("review.bpmn", PROCESS).deploy();
            for (int pages : new int[] {3, 30}) engine.getRuntimeService().startProcessInstanceByKey("review", Map.of("pages", pages));
        } else {
            var tasks = engine.getTaskService();
            var task = tasks.createTaskQuery().taskCandidateGroup("editors").processVariableValueGreaterThan("pages", 10).singleResult();
            tasks.claim(task.getId(), "ada");
            tasks.complete(task.getId());
            engine.getManagementService().executeJob(engine.getManagementService().createJobQuery().singleResult().getId());
            var ended = engine.getHistoryService().createHistoricProcessInstanceQuery().finished().includeProcessVariables().singleResult();
            if (!ended.getProcessVariables().get("fee").equals(60L)) throw new AssertionError(ended.getProcessVariables());
            repository.deleteDeployment(ended.getDeploymentId(), true);
        }
        engine.close();
    }
}
