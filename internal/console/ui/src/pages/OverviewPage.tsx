import type { Schemas } from '../api/client';
import { useApi, useSeesCluster } from '../api/hooks';
import { Card, Empty, Facts } from '../components/Card';
import { GroupLink, queueName } from '../components/Cells';
import { Chart } from '../components/Chart';
import { Loaded } from '../components/Loaded';
import { Page } from '../components/Page';
import { Banner } from '../components/Status';
import { Table } from '../components/Table';
import { t } from '../i18n/translate';
import { format } from '../lib/format';
import { GroupLagTable } from './groups/GroupLagTable';
import { Retirements } from './nodes/Retirements';
import { TierFailures } from './nodes/Tiers';
import { NODE_COLUMNS, nodeName } from './nodes/columns';
import { CreateTopic } from './topics/TopicActions';

const STUCK_SHOWN = 5;

type Props = { overview: Schemas['Overview'] };

export function OverviewPage() {
  const query = useApi('/overview', {});
  const seesCluster = useSeesCluster();
  return (
    <Page title={t('Overview')} description="Health, traffic and backlog over the last 15 minutes.">
      {seesCluster && query.data && !query.error && <Alarms overview={query.data} />}
      <Loaded query={query}>
        {(o) => (
          <>
            <Facts
              headline
              items={[
                ['Messages in', seesCluster ? format.rate(o.rateIn) : '–'],
                ['Messages out', format.rate(o.rateOut)],
                ['Backlog', format.count(o.backlog)],
                ['Topics', format.count(o.topics)],
                ['Consumer groups', format.count(o.groups)],
              ]}
            />
            {seesCluster && <TierFailures />}
            {seesCluster && <Retirements />}
            {o.topics === 0 && o.notices.length === 0 ? (
              <FirstSteps overview={o} />
            ) : (
              <div className="columns">
                {seesCluster && (
                  <Chart
                    title="Throughput"
                    unit="rate"
                    lines={[
                      { name: t('In'), points: o.inHistory },
                      { name: t('Out'), points: o.outHistory },
                    ]}
                  />
                )}
                <Chart title="Backlog" unit="count" lines={[{ name: t('Messages'), points: o.lagHistory }]} />
              </div>
            )}
            {o.lagging.length > 0 && (
              <Card title="Groups with the most lag">
                <GroupLagTable groups={o.lagging} />
              </Card>
            )}
            {seesCluster && (
              <Card title="Nodes">
                <Table label="Nodes" rows={o.nodes} columns={NODE_COLUMNS} />
              </Card>
            )}
          </>
        )}
      </Loaded>
    </Page>
  );
}

function Alarms({ overview: { alarms, notices, nodes, stuck, staleMillis } }: Props) {
  const down = nodes.filter((n) => n.state === 'down');
  if (
    alarms.length + notices.length + stuck.length === 0 &&
    nodes.every((n) => n.state === 'up' || n.state === 'unknown')
  )
    return !staleMillis && <Banner tone="good" title={t('All nodes are healthy')} />;
  return (
    <>
      {alarms.map((a, index) => (
        <Banner key={index} tone={a.outage ? 'bad' : 'warn'} title={`${a.where}: ${a.what}`}>
          {t('Next step: {0}', a.remedy)}
        </Banner>
      ))}
      {alarms.length === 0 && down.length > 0 && (
        <Banner tone="warn" title={t('Nodes that are down: {0}', down.length)}>
          {down.map((n) => `${nodeName(n)} ${n.address}`).join(', ')}
        </Banner>
      )}
      {stuck.length > 0 && <StuckQueues stuck={stuck} />}
    </>
  );
}

function StuckQueues({ stuck }: { stuck: Schemas['StuckQueue'][] }) {
  return (
    <Banner tone="warn" title={t('Consumers are stuck or far behind')}>
      {stuck.slice(0, STUCK_SHOWN).map((q, index) => (
        <p key={index}>
          <GroupLink name={q.group} />
          {': '}
          {t(
            '{0}, queue {1}: the oldest unconsumed message has waited {2} min (lag {3})',
            q.topic,
            queueName(q),
            format.count(Math.floor(q.ageMillis / 60_000)),
            format.count(q.lag),
          )}
        </p>
      ))}
      {stuck.length > STUCK_SHOWN && t('and {0} more', stuck.length - STUCK_SHOWN)}
    </Banner>
  );
}

function FirstSteps({ overview }: Props) {
  return (
    <Card>
      <Empty title="Nothing here yet">
        <p>{t('Create a topic and send it a message, here or from a terminal:')}</p>
        <pre>{`quorate msg send hello "first message" -n ${overview.nameServers[0]}`}</pre>
        <CreateTopic />
      </Empty>
    </Card>
  );
}
